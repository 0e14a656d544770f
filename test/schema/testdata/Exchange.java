// SPDX-License-Identifier: Apache-2.0

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayOutputStream;
import java.math.BigDecimal;
import java.net.URI;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.Instant;
import java.util.*;
import org.apache.avro.*;
import org.apache.avro.data.TimeConversions;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.kstream.internals.*;

/** Writes and reads topics with Avro's own codec and the windowed serdes of Kafka Streams. Arguments: broker, registry. */
public class Exchange {
    static final Schema SALE = new Schema.Parser().parse("""
        {"type": "record", "name": "Sale", "namespace": "com.shop", "fields": [
          {"name": "shop", "type": "int"},
          {"name": "id", "type": {"type": "string", "logicalType": "uuid"}},
          {"name": "total", "type": {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2}},
          {"name": "placed", "type": {"type": "long", "logicalType": "timestamp-millis"}},
          {"name": "tags", "type": {"type": "array", "items": "string"}}]}""");
    static final Serde<Windowed<String>> WINDOWS = WindowedSerdes.timeWindowedSerdeFrom(String.class, 60_000);
    static final Serde<Windowed<String>> SESSIONS = WindowedSerdes.sessionWindowedSerdeFrom(String.class);
    static final ObjectMapper JSON = new ObjectMapper();
    static String registry;

    public static void main(String[] args) throws Exception {
        registry = args[1];
        GenericData.get().addLogicalTypeConversion(new Conversions.DecimalConversion());
        GenericData.get().addLogicalTypeConversion(new TimeConversions.TimestampMillisConversion());
        GenericData.get().addLogicalTypeConversion(new TimeConversions.TimestampMicrosConversion());
        write(Map.of("bootstrap.servers", args[0]));
        read(Map.of("bootstrap.servers", args[0], "auto.offset.reset", "earliest"));
    }

    static void write(Map<String, Object> config) throws Exception {
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (long time : new long[] {61_000, 62_000}) {
                producer.send(new ProducerRecord<>("java-sales", null, time, "ada".getBytes(), sale())).get();
            }
            producer.send(count("java-windows", WINDOWS, new TimeWindow(120_000, 180_000), 5)).get();
            producer.send(count("java-sessions", SESSIONS, new SessionWindow(7, 9), 6)).get();
        }
    }

    static ProducerRecord<byte[], byte[]> count(String topic, Serde<Windowed<String>> keys, Window window, long n) {
        return new ProducerRecord<>(topic, keys.serializer().serialize(topic, new Windowed<>("bob", window)), new LongSerializer().serialize(topic, n));
    }

    static byte[] sale() throws Exception {
        GenericRecord sale = new GenericRecordBuilder(SALE).set("shop", 4).set("id", "01000000-0000-0000-0000-000000000000")
            .set("total", new BigDecimal("-12.34")).set("placed", Instant.ofEpochMilli(1500)).set("tags", List.of("\u00e4")).build();
        int id = ask("/subjects/java-sales-value/versions", Map.of("schema", SALE.toString())).get("id").asInt();
        var out = new ByteArrayOutputStream();
        out.write(ByteBuffer.allocate(5).put((byte) 0).putInt(id).array());
        new GenericDatumWriter<GenericRecord>(SALE).write(sale, EncoderFactory.get().directBinaryEncoder(out, null));
        return out.toByteArray();
    }

    /** Prints records until it has seen a sale, and both counts are 2. */
    static void read(Map<String, Object> config) throws Exception {
        var open = new HashSet<>(List.of("go-sales", "go-windows", "go-sessions"));
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(open.stream().flatMap(t -> consumer.partitionsFor(t).stream()).map(p -> new TopicPartition(p.topic(), p.partition())).toList());
            for (var end = Instant.now().plusSeconds(120); !open.isEmpty() && Instant.now().isBefore(end); ) {
                for (var r : consumer.poll(Duration.ofMillis(100))) {
                    String text = show(r);
                    System.out.println(r.topic() + " " + text);
                    if (r.topic().equals("go-sales") || text.endsWith(" 2")) {
                        open.remove(r.topic());
                    }
                }
            }
        }
    }

    static String show(ConsumerRecord<byte[], byte[]> r) throws Exception {
        if (!r.topic().equals("go-sales")) {
            var keys = r.topic().equals("go-windows") ? WINDOWS : SESSIONS;
            return keys.deserializer().deserialize(r.topic(), r.key()) + " " + new LongDeserializer().deserialize(r.topic(), r.value());
        }
        Schema writer = new Schema.Parser().parse(ask("/schemas/ids/" + ByteBuffer.wrap(r.value()).getInt(1), null).get("schema").asText());
        var s = new GenericDatumReader<GenericRecord>(writer).read(null, DecoderFactory.get().binaryDecoder(r.value(), 5, r.value().length - 5, null));
        return "%s %s %s %s %s %s".formatted(new String(r.key()), s.get("id"), s.get("placed"), s.get("total"), s.get("tags").toString().equals("[\u00e4]"), s.get("next"));
    }

    static JsonNode ask(String path, Object body) throws Exception {
        var c = URI.create(registry + path).toURL().openConnection();
        if (body != null) {
            c.setDoOutput(true);
            c.setRequestProperty("Content-Type", "application/json");
            JSON.writeValue(c.getOutputStream(), body);
        }
        return JSON.readTree(c.getInputStream());
    }
}
