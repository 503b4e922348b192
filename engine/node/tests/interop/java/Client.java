import java.io.Reader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java client in the interop tests; how it is driven: tests/interop/program.rs. */
public final class Client {
    private static final int RECORDS_PER_STEP = 5;
    private static final long STEP_MS = 5;

    public static void main(String[] arguments) throws Exception {
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "debug");
        String mode = arguments[0];
        Properties settings = new Properties();
        String access = System.getenv("QUORATE_SETTINGS");
        if (access != null) {
            try (Reader reader = Files.newBufferedReader(Path.of(access))) {
                settings.load(reader);
            }
        }
        settings.put("bootstrap.servers", arguments[1]);
        if (mode.equals("produce")) {
            produce(settings, arguments[2], Integer.parseInt(arguments[3]));
        } else if (mode.equals("steps")) {
            follow(settings, arguments[2], arguments[3]);
        } else if (mode.equals("write")) {
            write(settings, arguments[2]);
        } else if (mode.equals("subscribe")) {
            subscribe(settings, arguments[2]);
        } else if (mode.equals("commit")) {
            commitEach(settings, arguments[2]);
        } else if (mode.equals("time")) {
            find(settings, arguments[2], Long.parseLong(arguments[3]));
        } else {
            consume(settings, arguments[2]);
        }
    }

    private static void produce(Properties settings, String topic, int count) throws Exception {
        StringSerializer text = new StringSerializer();
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, text, text)) {
            for (int number = 0; number < count; number++) {
                String value = "value-" + number;
                producer.send(new ProducerRecord<>(topic, 0, null, value), (metadata, error) -> {
                    if (error != null) {
                        System.err.println("given up " + value + " " + error);
                    } else {
                        System.out.println("acked " + value + " " + metadata.offset());
                    }
                });
                if (number % RECORDS_PER_STEP == 0) {
                    Thread.sleep(STEP_MS);
                }
            }
        }
    }

    private static void follow(Properties settings, String topic, String steps) {
        settings.put("batch.size", "0");
        StringSerializer text = new StringSerializer();
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, text, text)) {
            for (int number = 0; number < steps.length(); number++) {
                if (steps.charAt(number) == '.') {
                    producer.flush();
                    continue;
                }
                String value = "value-" + number;
                String key = steps.charAt(number) == 'k' ? value : null;
                var record = new ProducerRecord<>(topic, 0, key, value);
                // Two short records would share a batch, and fail together.
                record.headers().add("padding", new byte[100]);
                producer.send(record, (at, error) ->
                    System.out.println(
                        error != null ? "failed " + value : "acked " + value + " " + at.offset()));
            }
        }
    }

    private static void write(Properties settings, String topic) {
        StringSerializer text = new StringSerializer();
        Map<String, KafkaProducer<String, String>> producers = new HashMap<>();
        for (Scanner words = new Scanner(System.in); words.hasNext(); ) {
            var producer = producers.computeIfAbsent(
                words.next(), writer -> new KafkaProducer<>(settings, text, text));
            var record = new ProducerRecord<>(topic, 0, words.next(), words.next());
            record.headers().add(words.next(), words.next().getBytes());
            producer.send(record, (at, error) -> System.out.println(
                record.value() + (error != null ? " failed " + error : " acked " + at.offset())));
        }
    }

    private static KafkaConsumer<String, String> consumer(Properties settings) {
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    private static void subscribe(Properties settings, String topic) {
        settings.put("group.id", "readers");
        settings.put("auto.offset.reset", "earliest");
        settings.put("auto.commit.interval.ms", "200");
        try (KafkaConsumer<String, String> consumer = consumer(settings)) {
            consumer.subscribe(List.of(topic));
            show(consumer);
        }
    }

    private static void commitEach(Properties settings, String topic) {
        settings.put("group.id", "readers");
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        settings.put("max.poll.records", "1");
        try (KafkaConsumer<String, String> consumer = consumer(settings)) {
            consumer.subscribe(List.of(topic));
            while (true) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(record.value());
                }
                consumer.commitSync();
            }
        }
    }

    private static void find(Properties settings, String topic, long timeMs) {
        TopicPartition partition = new TopicPartition(topic, 0);
        try (KafkaConsumer<String, String> consumer = consumer(settings)) {
            var found = consumer.offsetsForTimes(Map.of(partition, timeMs));
            System.out.println(found.get(partition).offset());
        }
    }

    private static void consume(Properties settings, String topic) {
        settings.put("client.id", System.getenv().getOrDefault("QUORATE_CLIENT_ID", ""));
        settings.put("client.rack", System.getenv().getOrDefault("QUORATE_CLIENT_RACK", ""));
        TopicPartition partition = new TopicPartition(topic, 0);
        try (KafkaConsumer<String, String> consumer = consumer(settings)) {
            consumer.assign(List.of(partition));
            consumer.seekToBeginning(List.of(partition));
            show(consumer);
        }
    }

    private static void show(KafkaConsumer<String, String> consumer) {
        while (true) {
            for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println(record.offset() + " " + record.value());
            }
        }
    }
}
