import io.aeron.Aeron;
import io.aeron.RethrowingErrorHandler;
import io.aeron.cluster.client.AeronCluster;
import java.util.ArrayList;
import java.util.List;
import java.util.StringJoiner;
import org.agrona.concurrent.AgentInvoker;
import org.agrona.concurrent.UnsafeBuffer;

/**
 * Appends records to Aeron Cluster from one thread, which runs the client's media driver too. The
 * arguments are the base port and a directory in shared memory.
 */
public final class AeronClient extends Generator {
    private static final long KEEP_ALIVE_NS = 2_000_000_000L;
    private static final long CONNECT_TIMEOUT_NS = 60_000_000_000L;
    /** The channel of a session. Half of its term holds all records that can be in flight. */
    private static final String CHANNEL = "aeron:udp?mtu=32k|term-length=4m";
    private static final long GAP_PER_RECORD_NS = 2_000;
    private static final long GAP_MAX_NS = 200_000;

    private final Transport transport;
    private final AgentInvoker driver;
    private final Aeron aeron;
    private final List<AeronCluster> sessions = new ArrayList<>();
    private UnsafeBuffer record;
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
        record.putInt(Transport.THREADS_AT, plan.threads());
        // The nodes poll every open session, so unused ones would slow them down.
        while (sessions.size() > plan.connections()) {
            sessions.remove(sessions.size() - 1).close();
        }
        while (sessions.size() < plan.connections()) {
            sessions.add(connect());
        }
        // One unmeasured commit wakes the nodes up.
        int before = responses;
        record.putInt(Transport.CLIENT_AT, -1);
        offer(sessions.get(0));
        long deadline = System.nanoTime() + CONNECT_TIMEOUT_NS;
        while (responses == before && System.nanoTime() < deadline) {
            receive(0);
        }
    }

    private AeronCluster connect() {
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
            .egressStreamId(1000 + sessions.size())
            .egressListener((id, timestamp, buffer, offset, length, header) ->
                onResponse(buffer.getInt(offset)))
            .messageTimeoutNs(CONNECT_TIMEOUT_NS));
        while (true) {
            receive(0);
            AeronCluster session = pending.poll();
            if (session != null) {
                return session;
            }
        }
    }

    private void onResponse(int client) {
        responses++;
        if (client >= 0) {
            onCommitted(client);
        }
    }

    @Override
    void send(int client) {
        record.putInt(Transport.CLIENT_AT, client);
        offer(sessions.get(client % sessions.size()));
    }

    /**
     * Lets records share a datagram under load. This client never sleeps, so it would otherwise send
     * each record alone, and overflow the leader's socket long before the cluster is saturated.
     */
    @Override
    long burstGapNs(int inFlight) {
        return Math.min(inFlight * GAP_PER_RECORD_NS, GAP_MAX_NS);
    }

    private void offer(AeronCluster session) {
        long result = session.offer(record, 0, record.capacity());
        while (Transport.mustRetry(result)) {
            driver.invoke();
            result = session.offer(record, 0, record.capacity());
        }
        if (result < 0) {
            throw new IllegalStateException("Aeron refused a record with code " + result);
        }
    }

    @Override
    void receive(long timeoutNs) {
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
            Thread.yield();
        }
    }
}
