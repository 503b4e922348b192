import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.StringJoiner;
import org.HdrHistogram.Histogram;

/**
 * The load generator for systems whose client is written in Java. It paces commits by the same
 * rules as bench/src/measure/pacing.rs.
 *
 * <p>Each line of standard input describes one run. The response is one line with pairs of a
 * latency in nanoseconds and its count.
 */
abstract class Generator {
    private static final long TIMEOUT_NS = 30_000_000_000L;
    private static final long TICK_NS = 50_000;

    /** One run. An interval of 0 means a closed loop. Only Aeron uses threading and packs. */
    record Plan(int clients, int connections, int recordBytes, int threading, boolean packs,
                long intervalNs, long warmUpNs, long durationNs) {
        static Plan parse(String line) {
            long[] fields = Arrays.stream(line.split(" ")).mapToLong(Long::parseLong).toArray();
            return new Plan((int) fields[0], (int) fields[1], (int) fields[2], (int) fields[3],
                fields[4] != 0, fields[5], fields[6], fields[7]);
        }
    }

    private final Histogram latencies = new Histogram(3);
    private long[] startedAt;
    private int[] idleClients;
    private int idleCount;
    private long measuredFrom;
    private long lastCommitAt;

    /** Gets ready for a run, before its clock starts. */
    abstract void prepare(Plan plan) throws Exception;

    /** Begins a commit for a client that has none in flight. */
    abstract void send(int client) throws Exception;

    /** Returns the least time between two bursts of an open loop. That wait counts as latency. */
    long burstGapNs(int inFlight) {
        return 0;
    }

    /** Waits at most this long for acknowledgements, and passes each to {@link #onCommitted}. */
    abstract void receive(long timeoutNs) throws Exception;

    final void onCommitted(int client) {
        lastCommitAt = System.nanoTime();
        if (startedAt[client] >= measuredFrom) {
            latencies.recordValue(lastCommitAt - startedAt[client]);
        }
        idleClients[idleCount++] = client;
    }

    /** Carries out runs until the process is killed. */
    final void serve() throws Exception {
        exitWithParent();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        while (true) {
            if (!input.ready()) {
                // This keeps the sessions alive while other systems are measured.
                receive(0);
                Thread.sleep(20);
                continue;
            }
            run(Plan.parse(input.readLine()));
            StringJoiner response = new StringJoiner(" ");
            for (var bucket : latencies.recordedValues()) {
                response.add(bucket.getValueIteratedTo() + " " + bucket.getCountAtValueIteratedTo());
            }
            System.out.println(response);
        }
    }

    private void run(Plan plan) throws Exception {
        prepare(plan);
        latencies.reset();
        startedAt = new long[plan.clients];
        idleClients = new int[plan.clients];
        Arrays.setAll(idleClients, client -> client);
        idleCount = plan.clients;
        long due = System.nanoTime();
        long sentAt = due;
        lastCommitAt = due;
        measuredFrom = due + plan.warmUpNs;
        long end = measuredFrom + plan.durationNs;
        while (due < end || idleCount < plan.clients) {
            long now = System.nanoTime();
            if (plan.intervalNs == 0) {
                due = now;
            }
            boolean isBurstDue =
                plan.intervalNs == 0 || now - sentAt >= burstGapNs(plan.clients - idleCount);
            while (isBurstDue && idleCount > 0 && due <= now && due < end) {
                sentAt = now;
                int client = idleClients[--idleCount];
                startedAt[client] = due;
                due += plan.intervalNs;
                send(client);
            }
            if (now - lastCommitAt > TIMEOUT_NS) {
                throw new IllegalStateException("no commit was acknowledged for 30 s");
            }
            boolean canSend = idleCount > 0 && due < end;
            receive(canSend ? Math.max(TICK_NS, due - System.nanoTime()) : 10_000_000);
        }
    }

    /** Ends this process with the benchmark, which cannot kill it after an interruption. */
    static void exitWithParent() {
        ProcessHandle.current().parent().orElseThrow().onExit()
            .thenRun(() -> Runtime.getRuntime().halt(1));
    }

    /** Makes any uncaught error end the process, although the libraries have threads running. */
    static void exitOnErrors() {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
    }
}
