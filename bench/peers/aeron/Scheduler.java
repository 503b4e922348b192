import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantLock;
import org.agrona.concurrent.AgentInvoker;

/**
 * Runs the agents of a node on one or two threads. Aeron normally gives each agent a busy thread,
 * which is much slower when three nodes share a few CPUs.
 *
 * <p>The archive, which blocks in fsync, always has the first thread. The other agents run on that
 * thread too, or on the second one. Under load, idle threads yield or sleep briefly. Without a load
 * they sleep longer, so that other systems can be measured meanwhile.
 */
final class Scheduler {
    /** The ways to run a node, in the order of bench/src/systems/aeron.rs. */
    enum Threading {
        ONE, TWO, ONE_SLEEPING, TWO_SLEEPING;

        static final Threading[] ALL = values();

        boolean hasOneThread() {
            return this == ONE || this == ONE_SLEEPING;
        }

        /** Idles once under load. A much shorter sleep would expire before it begins, and spin. */
        void pause() {
            if (this == ONE || this == TWO) {
                Thread.yield();
            } else {
                LockSupport.parkNanos(30_000);
            }
        }
    }

    private static final long BUSY_NS = 200_000_000;
    private static final long SLEEP_NS = 10_000_000;
    /** The most passes over the other agents before the archive flushes what they have received. */
    private static final int PASSES_MAX = 50;

    private final List<AgentInvoker> agents = new CopyOnWriteArrayList<>();
    private final ReentrantLock agentsLock = new ReentrantLock();
    private final AgentInvoker driver;
    private final ReentrantLock driverLock = new ReentrantLock();
    private volatile boolean hasDriverRun;
    private volatile Threading threading = Threading.TWO;
    private volatile boolean hasNewRecords;
    private volatile long busyUntil = System.nanoTime();

    Scheduler(AgentInvoker driver) {
        this.driver = driver;
        new Thread(this::rescueDriver, "rescue").start();
        new Thread(() -> {
            while (true) {
                if (threading.hasOneThread()) {
                    LockSupport.parkNanos(SLEEP_NS);
                } else {
                    pauseIfIdle(runAgents());
                }
            }
        }, "agents").start();
    }

    /** Runs the media driver while another agent blocks on it, as when a session is opened. */
    private void rescueDriver() {
        while (true) {
            hasDriverRun = false;
            LockSupport.parkNanos(5 * SLEEP_NS);
            if (!hasDriverRun) {
                runDriver();
            }
        }
    }

    private int runDriver() {
        driverLock.lock();
        hasDriverRun = true;
        int work = driver.invoke();
        driverLock.unlock();
        return work;
    }

    void startArchive(AgentInvoker archive) {
        new Thread(() -> {
            while (true) {
                int work = threading.hasOneThread() ? runAgents() : 0;
                pauseIfIdle(work + archive.invoke());
            }
        }, "archive").start();
    }

    void onRecord(int wantedThreading) {
        if (!hasNewRecords) {
            threading = Threading.ALL[wantedThreading];
            hasNewRecords = true;
        }
    }

    private int runAgents() {
        agentsLock.lock();
        int work = 0;
        for (int pass = 0; pass < PASSES_MAX; pass++) {
            int before = work;
            work += runDriver();
            for (int index = 0; index < agents.size(); index++) {
                work += agents.get(index).invoke();
            }
            if (work == before) {
                break;
            }
        }
        agentsLock.unlock();
        return work;
    }

    private void pauseIfIdle(int work) {
        if (hasNewRecords) {
            busyUntil = System.nanoTime() + BUSY_NS;
            hasNewRecords = false;
        }
        if (work > 0) {
            return;
        }
        if (System.nanoTime() < busyUntil) {
            threading.pause();
        } else {
            LockSupport.parkNanos(SLEEP_NS);
        }
    }

    /**
     * Runs an agent on the calling thread until the first record arrives. While a cluster forms,
     * its agents block on each other, so they cannot share a thread yet.
     */
    void addAtFirstRecord(AgentInvoker agent, Runnable afterEachPass) {
        while (System.nanoTime() >= busyUntil) {
            if (agent.invoke() == 0) {
                LockSupport.parkNanos(SLEEP_NS / 10);
            }
            afterEachPass.run();
        }
        agents.add(agent);
    }
}
