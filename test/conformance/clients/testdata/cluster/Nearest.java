// SPDX-License-Identifier: Apache-2.0

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Reads a partition that broker 1 leads from several racks, and prints which broker has sent the records. */
public class Nearest {
    private static final int RECORDS = 100, SIZE = 10_000;

    public static void main(String[] args) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", args[0]);
        try (var admin = Admin.create(config)) {
            admin.createTopics(List.of(new NewTopic("near", Map.of(0, List.of(1, 2, 3))))).all().get();
        }
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (int i = 0; i < RECORDS; i++) producer.send(new ProducerRecord<>("near", new byte[SIZE])).get();
        }
        for (String rack : List.of("", "1", "3", "elsewhere")) read(args[0], rack);
    }

    private static void read(String servers, String rack) {
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "client.rack", rack, "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(List.of(new TopicPartition("near", 0)));
            int records = 0;
            long deadline = System.nanoTime() + Duration.ofMinutes(1).toNanos();
            while (records < RECORDS && System.nanoTime() < deadline) records += consumer.poll(Duration.ofSeconds(1)).count();
            System.out.print((rack.isEmpty() ? "no rack" : "rack " + rack) + ": " + records + " records");
            consumer.metrics().forEach((name, metric) -> {
                String node = name.tags().get("node-id");
                if (node != null && name.name().equals("incoming-byte-total") && (Double) metric.metricValue() > RECORDS * SIZE / 2) {
                    System.out.print(" from broker " + node.replace("node-", ""));
                }
            });
            System.out.println();
        }
    }
}
