// SPDX-License-Identifier: Apache-2.0

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.*;
import org.apache.kafka.connect.data.*;
import org.apache.kafka.connect.header.Header;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.storage.SimpleHeaderConverter;
import org.apache.kafka.connect.transforms.Transformation;
import org.apache.kafka.connect.transforms.predicates.Predicate;

/** Gives each line of the file args[0] to Kafka's or Debezium's transform, and writes the answers to args[1]. */
public class Record {
    static final ObjectMapper JSON = new ObjectMapper();
    static final JsonConverter CONVERTER = new JsonConverter();

    public static void main(String[] args) throws Exception {
        Locale.setDefault(Locale.US);
        CONVERTER.configure(Map.of("schemas.enable", "false"), false);
        ObjectNode answers = JSON.createObjectNode();
        for (String line : Files.readAllLines(Path.of(args[0]))) {
            JsonNode c = JSON.readTree(line);
            ObjectNode answer = answers.putObject(c.get("name").asText());
            try {
                run(c, answer);
            } catch (RuntimeException e) {
                answer.removeAll().put("error", e.getClass().getSimpleName());
            }
        }
        StringJoiner text = new StringJoiner(",\n", "{\n", "\n}\n");
        answers.properties().forEach(a -> text.add(JSON.valueToTree(a.getKey()) + ": " + a.getValue()));
        Files.writeString(Path.of(args[1]), text.toString());
    }

    @SuppressWarnings("unchecked")
    static void run(JsonNode c, ObjectNode answer) throws Exception {
        String type = c.get("type").asText();
        Object plugin = Class.forName(type.startsWith("io.") ? type : "org.apache.kafka.connect.transforms." + type).getConstructor().newInstance();
        ((org.apache.kafka.common.Configurable) plugin).configure(c.has("config") ? JSON.convertValue(c.get("config"), Map.class) : Map.of());
        Object value = read(c.get("value"));
        if (type.startsWith("io.")) value = struct(value, value instanceof Map<?, ?> m && m.containsKey("op") ? "shop.Envelope" : "row");
        SinkRecord r = new SinkRecord(c.path("topic").asText("orders"), 3, null, read(c.get("key")), value instanceof Struct s ? s.schema() : null, value,
            42, c.path("timestamp").asLong(1709251199123L), org.apache.kafka.common.record.TimestampType.CREATE_TIME);
        for (JsonNode h : c.path("headers")) r.headers().addString(h.get(0).asText(), h.get(1).textValue());
        if (plugin instanceof Predicate) {
            answer.put("chosen", ((Predicate<SinkRecord>) plugin).test(r));
        } else if ((r = ((Transformation<SinkRecord>) plugin).apply(r)) == null) {
            answer.put("dropped", true);
        } else {
            answer.put("topic", r.topic());
            answer.set("key", write(null, r.key()));
            answer.set("value", write(r.valueSchema(), r.value()));
            for (Header h : r.headers()) {
                byte[] b = new SimpleHeaderConverter().fromConnectHeader("", h.key(), h.schema(), h.value());
                answer.withArray("headers").addArray().add(h.key()).add(b == null ? null : new String(b, StandardCharsets.UTF_8));
            }
        }
    }

    static Object read(JsonNode n) throws Exception {
        return n == null ? null : CONVERTER.toConnectData("", JSON.writeValueAsBytes(n)).value();
    }

    static JsonNode write(Schema schema, Object v) throws Exception {
        if (v instanceof java.util.Date d) return JSON.valueToTree(d.toInstant().toString());
        return v == null ? null : JSON.readTree(CONVERTER.fromConnectData("", schema, v));
    }

    /** Debezium needs a schema. An absent row has the schema of the other one. */
    static Object struct(Object v, String name) {
        if (!(v instanceof Map<?, ?> map)) return v;
        Map<String, Object> fields = new TreeMap<>();
        map.forEach((k, x) -> fields.put((String) k, struct(x, (String) k)));
        Object row = fields.get(fields.get("after") == null ? "before" : "after");
        SchemaBuilder schema = SchemaBuilder.struct().optional().name(name);
        fields.forEach((k, x) -> schema.field(k, (x == null ? row : x) instanceof Struct s ? s.schema()
            : x instanceof Long ? Schema.OPTIONAL_INT64_SCHEMA : Schema.OPTIONAL_STRING_SCHEMA));
        Struct s = new Struct(schema.build());
        fields.forEach(s::put);
        return s;
    }
}
