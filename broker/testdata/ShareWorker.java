// SPDX-License-Identifier: Apache-2.0

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A member of the share group "workers" that answers each line of its input with one line.
 * "poll" waits for records and prints OFFSET#DELIVERY of each. Any other line has a letter per
 * record: accept, release, reject (x) or renew (n).
 */
public class ShareWorker {
    public static void main(String[] args) {
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "group.id", "workers",
            "share.acknowledgement.mode", "explicit", "fetch.max.wait.ms", 50);
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("jobs"));
            var held = new ArrayList<ConsumerRecord<String, String>>();
            for (var in = new Scanner(System.in); in.hasNextLine(); ) {
                String line = in.nextLine();
                var out = new StringJoiner(" ").setEmptyValue("ok");
                if (line.equals("poll")) {
                    for (held.clear(); held.isEmpty(); ) {
                        // One long poll: each further call asks for a fetch, which may lock records unseen.
                        consumer.poll(Duration.ofMinutes(5)).forEach(held::add);
                    }
                    held.forEach(r -> out.add(r.offset() + "#" + r.deliveryCount().get()));
                } else {
                    for (int i = 0; i < line.length(); i++) {
                        consumer.acknowledge(held.get(i), AcknowledgeType.forId((byte) " arxn".indexOf(line.charAt(i))));
                    }
                    consumer.commitSync().values().forEach(e -> e.ifPresent(x -> out.add(x.getClass().getSimpleName())));
                }
                System.out.println("answer: " + out);
            }
        }
    }
}
