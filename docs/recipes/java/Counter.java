import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.OffsetOutOfRangeException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Increments a counter five times with compare-and-set, and prints each new count. */
public final class Counter implements AutoCloseable {
    private static final TopicPartition LOG = new TopicPartition("__cluster_metadata", 0);
    private static final String KEY = "counter";

    private final KafkaProducer<String, String> producer;
    private final KafkaConsumer<String, String> consumer;
    /** Null while the key is absent. */
    private ConsumerRecord<String, String> newest;

    public static void main(String[] arguments) throws Exception {
        String nodes = System.getenv().getOrDefault("QUORATE_BOOTSTRAP_SERVER", "127.0.0.1:9092");
        try (Counter counter = new Counter(nodes)) {
            for (int round = 0; round < 5; round++) {
                System.out.println(counter.increment());
            }
        }
    }

    Counter(String nodes) {
        // With these timeouts, a client leaves a leader that hangs within seconds.
        var settings = new HashMap<String, Object>(Map.of(
            "bootstrap.servers", nodes,
            "request.timeout.ms", 500,
            "socket.connection.setup.timeout.ms", 300,
            "socket.connection.setup.timeout.max.ms", 500));
        // The producer is idempotent by default.
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        // A query for the latest offset waits behind a Fetch.
        settings.putAll(Map.of("fetch.max.wait.ms", 50, "auto.offset.reset", "earliest"));
        consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.assign(List.of(LOG));
        consumer.seekToBeginning(List.of(LOG));
    }

    long increment() throws ExecutionException, InterruptedException {
        catchUp();
        while (true) {
            long count = newest == null ? 1 : Long.parseLong(newest.value()) + 1;
            var record = new ProducerRecord<>(LOG.topic(), KEY, Long.toString(count));
            if (newest == null) {
                record.headers().add("quorate.if.absent", "1".getBytes());
            } else {
                record.headers().add("quorate.if.offset", Long.toString(newest.offset()).getBytes());
            }
            try {
                producer.send(record).get();
                return count;
            } catch (ExecutionException error) {
                // This cause means that another writer was first.
                if (!(error.getCause() instanceof OffsetOutOfRangeException)) {
                    throw error;
                }
            }
            var refused = newest;
            catchUp();
            if (newest == refused) {
                // A restore has lost this record, or its tombstone has expired. Read all again.
                newest = null;
                consumer.seekToBeginning(List.of(LOG));
                catchUp();
            }
        }
    }

    /** Reads up to the latest offset. An outdated record only causes a refusal. */
    private void catchUp() {
        long latest = consumer.endOffsets(List.of(LOG)).get(LOG);
        while (consumer.position(LOG) < latest) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                if (KEY.equals(record.key())) {
                    newest = record.value() == null ? null : record;
                }
            }
        }
    }

    @Override
    public void close() {
        producer.close();
        consumer.close();
    }
}
