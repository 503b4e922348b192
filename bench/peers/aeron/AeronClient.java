import io.aeron.Aeron;
import io.aeron.RethrowingErrorHandler;
import io.aeron.cluster.client.AeronCluster;
import java.util.ArrayList;
import java.util.List;
import java.util.StringJoiner;
import org.agrona.collections.IntArrayQueue;
import org.agrona.concurrent.AgentInvoker;
import org.agrona.concurrent.UnsafeBuffer;

/**
 * Appends records to Aeron Cluster from one thread, which runs the client's media driver too. The
 * arguments are the base port and a directory in shared memory.
 *
 * <p>Each record is a message of its own, unless the plan packs records. Then the records that are
 * due together share a message, which carries their count in place of the client's number. The
 * responses of a session arrive in order, so that count identifies the committed records.
 */
public final class AeronClient extends Generator {
    private static final long KEEP_ALIVE_NS = 2_000_000_000L;
    private static final long CONNECT_TIMEOUT_NS = 60_000_000_000L;
    /** The channel of a session. Half of its term holds all records that can be in flight. */
    private static final String CHANNEL = "aeron:udp?mtu=32k|term-length=4m";
    private static final long GAP_PER_RECORD_NS = 2_000;
    private static final long GAP_MAX_NS = 200_000;
    /** The size limit of a packed message, which fits into one datagram with its headers. */
    private static final int PACKED_BYTES_MAX = 31 * 1024;

    /** The packed records of one session. */
    private static final class Packer {
        final UnsafeBuffer message = new UnsafeBuffer(new byte[PACKED_BYTES_MAX]);
        /** The clients whose records have not been acknowledged, in the order of sending. */
        final IntArrayQueue waiting = new IntArrayQueue();
        int unsentBytes;
    }

    private final Transport transport;
    private final AgentInvoker driver;
    private final Aeron aeron;
    private final List<AeronCluster> sessions = new ArrayList<>();
    /** One packer for each session, or none if the plan does not pack records. */
    private final List<Packer> packers = new ArrayList<>();
    private UnsafeBuffer record;
    private Scheduler.Threading threading = Scheduler.Threading.ONE;
    private long keptAliveAt = System.nanoTime();
    private int responses;

    private AeronClient(Transport transport) {
        this.transport = transport;
        driver = transport.startDriver();
        aeron = Aeron.connect(new Aeron.Context()
            .aeronDirectoryName(transport.sharedMemory())
            .driverAgentInvoker(driver)
            .useConductorAgentInvoker(true)
            .subscriberErrorHandler(RethrowingErrorHandler.INSTANCE));
    }

    public static void main(String[] arguments) throws Exception {
        exitOnErrors();
        new AeronClient(new Transport(Integer.parseInt(arguments[0]), arguments[1])).serve();
    }

    @Override
    void prepare(Plan plan) {
        record = new UnsafeBuffer(new byte[plan.recordBytes()]);
        record.putInt(Transport.THREADING_AT, plan.threading());
        threading = Scheduler.Threading.ALL[plan.threading()];
        packers.clear();
        // The nodes poll every open session, so unused ones would slow them down.
        while (sessions.size() > plan.connections()) {
            sessions.remove(sessions.size() - 1).close();
        }
        while (sessions.size() < plan.connections()) {
            sessions.add(connect());
        }
        while (plan.packs() && packers.size() < sessions.size()) {
            packers.add(new Packer());
        }
        // One unmeasured commit wakes the nodes up.
        int before = responses;
        record.putInt(Transport.CLIENT_AT, -1);
        offer(sessions.get(0), record, record.capacity());
        long deadline = System.nanoTime() + CONNECT_TIMEOUT_NS;
        while (responses == before && System.nanoTime() < deadline) {
            receive(0);
        }
    }

    private AeronCluster connect() {
        int index = sessions.size();
        StringJoiner ingress = new StringJoiner(",");
        for (int node = 0; node < Transport.NODES; node++) {
            ingress.add(node + "=" + transport.endpoint(node, Transport.Port.INGRESS));
        }
        String egress = transport.endpoint(Transport.NODES, Transport.Port.INGRESS);
        AeronCluster.AsyncConnect pending = AeronCluster.asyncConnect(new AeronCluster.Context()
            .aeron(aeron)
            .ingressChannel(CHANNEL)
            .ingressEndpoints(ingress.toString())
            .egressChannel(CHANNEL + "|endpoint=" + egress)
            .egressStreamId(1000 + index)
            .egressListener((id, timestamp, buffer, offset, length, header) ->
                onResponse(index, buffer.getInt(offset)))
            .messageTimeoutNs(CONNECT_TIMEOUT_NS));
        while (true) {
            receive(0);
            AeronCluster session = pending.poll();
            if (session != null) {
                return session;
            }
        }
    }

    private void onResponse(int session, int clientOrCount) {
        responses++;
        if (!packers.isEmpty()) {
            for (int left = clientOrCount; left > 0; left--) {
                onCommitted(packers.get(session).waiting.pollInt());
            }
        } else if (clientOrCount >= 0) {
            onCommitted(clientOrCount);
        }
    }

    @Override
    void send(int client) {
        record.putInt(Transport.CLIENT_AT, client);
        int session = client % sessions.size();
        if (packers.isEmpty()) {
            offer(sessions.get(session), record, record.capacity());
            return;
        }
        Packer packer = packers.get(session);
        if (packer.unsentBytes + record.capacity() > PACKED_BYTES_MAX) {
            sendPacked(session);
        }
        packer.message.putBytes(packer.unsentBytes, record, 0, record.capacity());
        packer.unsentBytes += record.capacity();
        packer.waiting.addInt(client);
    }

    private void sendPacked(int session) {
        Packer packer = packers.get(session);
        if (packer.unsentBytes > 0) {
            packer.message.putInt(Transport.CLIENT_AT, packer.unsentBytes / record.capacity());
            offer(sessions.get(session), packer.message, packer.unsentBytes);
            packer.unsentBytes = 0;
        }
    }

    /**
     * Lets records share a datagram under load. A polling client would otherwise send
     * each record alone, and overflow the leader's socket long before the cluster is saturated.
     */
    @Override
    long burstGapNs(int inFlight) {
        return Math.min(inFlight * GAP_PER_RECORD_NS, GAP_MAX_NS);
    }

    private void offer(AeronCluster session, UnsafeBuffer message, int length) {
        long result = session.offer(message, 0, length);
        while (Transport.mustRetry(result)) {
            driver.invoke();
            result = session.offer(message, 0, length);
        }
        if (result < 0) {
            throw new IllegalStateException("Aeron refused a record with code " + result);
        }
    }

    @Override
    void receive(long timeoutNs) {
        for (int session = 0; session < packers.size(); session++) {
            sendPacked(session);
        }
        int work = driver.invoke() + aeron.conductorAgentInvoker().invoke();
        for (AeronCluster session : sessions) {
            while (session.pollEgress() > 0) {
                work++;
            }
        }
        if (System.nanoTime() - keptAliveAt > KEEP_ALIVE_NS) {
            keptAliveAt = System.nanoTime();
            sessions.forEach(AeronCluster::sendKeepAlive);
        }
        if (work == 0) {
            threading.pause();
        }
    }
}
