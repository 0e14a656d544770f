// SPDX-License-Identifier: Apache-2.0

import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Does the errands of errand_test.go with Apache Kafka's own clients: Errands FILE-FOR-TOKENS */
public class Errands {
    static final String SECURITY = "org.apache.kafka.common.security.";

    public static class Errand {
        public String Addr, Protocol, Mechanism, User, Password, CA, Cert, Key, Store, ClientID, Topic, Group, Transaction;
        public int Count, Size, PauseMs, TimeoutMs;
    }

    public static void main(String[] args) throws Exception {
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", "file:" + args[0]);
        var json = new ObjectMapper();
        for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
            var e = json.readValue(lines.nextLine(), Errand.class);
            var failure = "";
            try {
                var config = config(e, Path.of(args[0]));
                if (e.Group.isEmpty()) {
                    write(e, config);
                } else {
                    read(e, config);
                }
            } catch (Exception thrown) {
                for (Throwable t = thrown; t != null; t = t.getCause()) {
                    failure += t + " ";
                }
            }
            System.out.println(json.writeValueAsString(failure));
        }
    }

    static Map<String, Object> config(Errand e, Path token) throws Exception {
        var c = new HashMap<String, Object>(Map.of("bootstrap.servers", e.Addr, "client.id", e.ClientID, "security.protocol", e.Protocol,
                "sasl.mechanism", e.Mechanism, "group.id", e.Group, "transactional.id", e.Transaction,
                "ssl.truststore.type", "PEM", "ssl.truststore.location", e.CA, "ssl.keystore.type", "PEM", "ssl.keystore.location", e.Store));
        c.values().removeIf(""::equals);
        if (e.Mechanism.equals("OAUTHBEARER")) {
            c.put("sasl.jaas.config", SECURITY + "oauthbearer.OAuthBearerLoginModule required;");
            c.put("sasl.login.callback.handler.class", SECURITY + "oauthbearer.OAuthBearerLoginCallbackHandler");
            c.put("sasl.oauthbearer.token.endpoint.url", "file:" + Files.writeString(token, e.Password));
        } else if (!e.Mechanism.isEmpty()) {
            var module = e.Mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
            c.put("sasl.jaas.config", SECURITY + module + " required username=\"%s\" password=\"%s\";".formatted(e.User, e.Password));
        }
        return c;
    }

    static void read(Errand e, Map<String, Object> config) {
        config.put("auto.offset.reset", "earliest");
        try (var c = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            c.subscribe(List.of(e.Topic));
            for (int read = 0; read < e.Count; ) {
                read += c.poll(Duration.ofSeconds(1)).count();
            }
            c.commitSync();
        }
    }

    static void write(Errand e, Map<String, Object> config) throws Exception {
        config.put("max.block.ms", e.TimeoutMs);
        if (e.PauseMs > 0) {
            config.put("retries", 0);
        }
        try (var p = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            if (!e.Transaction.isEmpty()) {
                p.initTransactions();
                p.beginTransaction();
            }
            for (int i = 0; i < e.Count; i++) {
                Thread.sleep(i > 0 ? e.PauseMs : 0);
                p.send(new ProducerRecord<>(e.Topic, "x".repeat(e.Size))).get();
            }
            if (!e.Transaction.isEmpty()) {
                p.commitTransaction();
            }
        }
    }
}
