import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/** Connectors for connect.rs: the source counts without end, and the sink prints its records. */
public final class Numbers {
    public static final class Source extends SourceConnector {
        private Map<String, String> settings;

        public String version() { return "1"; }
        public ConfigDef config() { return new ConfigDef(); }
        public void start(Map<String, String> settings) { this.settings = settings; }
        public void stop() {}
        public Class<? extends Task> taskClass() { return Counter.class; }
        public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }
    }

    public static final class Counter extends SourceTask {
        private String topic;
        private long next;

        public String version() { return "1"; }
        public void start(Map<String, String> settings) { topic = settings.get("topic"); }
        public void stop() {}

        public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(5);
            Map<String, Long> place = Map.of("next", next + 1);
            return List.of(new SourceRecord(Map.of(), place, topic, Schema.INT64_SCHEMA, next++));
        }
    }

    public static final class Sink extends SinkConnector {
        public String version() { return "1"; }
        public ConfigDef config() { return new ConfigDef(); }
        public void start(Map<String, String> settings) {}
        public void stop() {}
        public Class<? extends Task> taskClass() { return Printer.class; }
        public List<Map<String, String>> taskConfigs(int most) { return List.of(Map.of()); }
    }

    public static final class Printer extends SinkTask {
        public String version() { return "1"; }
        public void start(Map<String, String> settings) {}
        public void stop() {}

        public void put(Collection<SinkRecord> records) {
            for (SinkRecord record : records) {
                System.out.println(record.value());
            }
        }
    }
}
