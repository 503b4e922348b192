import io.aeron.Publication;
import io.aeron.driver.MediaDriver;
import io.aeron.driver.ThreadingMode;
import org.agrona.concurrent.AgentInvoker;

/** The addresses, the record layout and the media driver that nodes and client have in common. */
record Transport(int basePort, String sharedMemory) {
    static final int NODES = 3;
    /** Large datagrams let one system call carry a whole group of records. */
    static final String CHANNEL = "aeron:udp?mtu=32k|term-length=8m";
    /** The position of the client's number in a record. The response repeats that number. */
    static final int CLIENT_AT = 0;
    /** The position of the {@link Scheduler.Threading} that applies from this record on. */
    static final int THREADING_AT = 4;
    private static final int WINDOW_BYTES = 2 * 1024 * 1024;

    /** The ports of a node, in the order of Aeron's member list. */
    enum Port { INGRESS, CONSENSUS, LOG, CATCH_UP, ARCHIVE }

    String endpoint(int node, Port port) {
        return "127.0.0.1:" + (basePort + node * Port.values().length + port.ordinal());
    }

    /** Starts a media driver without threads. The caller must keep invoking it. */
    AgentInvoker startDriver() {
        MediaDriver.Context context = new MediaDriver.Context()
            .aeronDirectoryName(sharedMemory)
            .threadingMode(ThreadingMode.INVOKER)
            .initialWindowLength(WINDOW_BYTES)
            // The kernel charges a small datagram several times its size.
            .socketRcvbufLength(2 * WINDOW_BYTES)
            .socketSndbufLength(WINDOW_BYTES)
            .termBufferSparseFile(false)
            .errorHandler(Throwable::printStackTrace);
        return MediaDriver.launch(context).sharedAgentInvoker();
    }

    static boolean mustRetry(long offerResult) {
        return offerResult == Publication.ADMIN_ACTION || offerResult == Publication.BACK_PRESSURED;
    }
}
