// SPDX-License-Identifier: Apache-2.0

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.connect.mirror.*;

/** Prints what MirrorMaker 2's own classes read on clusters. Arguments, for each: its address, the other's alias, a group. */
public class Remote {
    public static void main(String[] args) throws Exception {
        for (int i = 0; i < args.length; i += 3) {
            Map<String, Object> props = new HashMap<>(Map.of("bootstrap.servers", args[i]));
            String other = args[i + 1];
            System.out.println("upstream " + RemoteClusterUtils.upstreamClusters(props) + " hops " + RemoteClusterUtils.replicationHops(props, other));
            Set<String> offsets = new TreeSet<>();
            RemoteClusterUtils.translateOffsets(props, other, args[i + 2], Duration.ofMinutes(1)).forEach((p, o) -> offsets.add(p + "=" + o.offset() + ":" + o.metadata()));
            System.out.println("offsets " + offsets);
            Heartbeat beat = Heartbeat.deserializeRecord(read(props, other + ".heartbeats").get(0));
            System.out.println("heartbeat " + beat.sourceClusterAlias() + "->" + beat.targetClusterAlias() + " " + (System.currentTimeMillis() - beat.timestamp() < 3600_000));
            Map<String, String> syncs = new TreeMap<>();
            for (var record : read(props, "mm2-offset-syncs." + other + ".internal")) {
                OffsetSync sync = OffsetSync.deserializeRecord(record);
                if (sync.topicPartition().topic().equals("orders")) {
                    syncs.put(sync.topicPartition().toString(), sync.upstreamOffset() + ":" + sync.downstreamOffset());
                }
            }
            System.out.println("syncs " + syncs);
        }
    }

    static List<ConsumerRecord<byte[], byte[]>> read(Map<String, Object> props, String topic) {
        try (var consumer = new KafkaConsumer<>(props, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            var partition = new TopicPartition(topic, 0);
            consumer.assign(List.of(partition));
            consumer.seekToBeginning(List.of(partition));
            List<ConsumerRecord<byte[], byte[]>> all = new ArrayList<>();
            for (long end = consumer.endOffsets(List.of(partition)).get(partition); consumer.position(partition) < end; ) {
                consumer.poll(Duration.ofMillis(100)).forEach(all::add);
            }
            return all;
        }
    }
}
