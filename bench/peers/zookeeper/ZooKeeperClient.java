import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;

/** Overwrites znodes with asynchronous calls. The argument is the leader's client address. */
public final class ZooKeeperClient extends Generator {
    private static final int ANY_VERSION = -1;
    private static final int SESSION_TIMEOUT_MS = 40_000;

    private record Session(ZooKeeper handle, String znode) {}

    private record Response(int client, Code code) {}

    private final String leader;
    private final List<Session> sessions = new ArrayList<>();
    private final BlockingQueue<Response> responses = new LinkedBlockingQueue<>();
    private int connections;
    private byte[] value;

    private ZooKeeperClient(String leader) {
        this.leader = leader;
    }

    public static void main(String[] arguments) throws Exception {
        exitOnErrors();
        new ZooKeeperClient(arguments[0]).serve();
    }

    @Override
    void prepare(Plan plan) throws Exception {
        connections = plan.connections();
        value = new byte[plan.recordBytes()];
        while (sessions.size() < connections) {
            ZooKeeper handle = new ZooKeeper(leader, SESSION_TIMEOUT_MS, ignored -> {});
            String znode =
                handle.create("/key", value, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT_SEQUENTIAL);
            sessions.add(new Session(handle, znode));
        }
    }

    @Override
    void send(int client) {
        Session session = sessions.get(client % connections);
        session.handle.setData(session.znode, value, ANY_VERSION,
            (code, path, context, stat) -> responses.add(new Response(client, Code.get(code))), null);
    }

    @Override
    void receive(long timeoutNs) throws Exception {
        Response response = responses.poll(timeoutNs, TimeUnit.NANOSECONDS);
        while (response != null) {
            if (response.code != Code.OK) {
                throw KeeperException.create(response.code);
            }
            onCommitted(response.client);
            response = responses.poll();
        }
    }
}
