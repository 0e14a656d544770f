// SPDX-License-Identifier: Apache-2.0

import java.util.List;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;

/** Prints the rows that Flink SQL gives for the program ../orders, up to the ends of its topics. Arguments: brokers, name. */
public class Orders {
  private static final String TABLE = """
      CREATE TABLE %1$s (ID STRING, `Ref` STRING, `At` BIGINT, ts AS TO_TIMESTAMP_LTZ(`At`, 3), WATERMARK FOR ts AS ts - INTERVAL '10' SECOND)
      WITH ('connector' = 'kafka', 'properties.bootstrap.servers' = '%2$s', 'topic' = '%3$s.%1$s', 'format' = 'json',
        'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset')""";

  private static final String ROWS = """
      SELECT CONCAT_WS(' ', 'count', `Ref`, CAST(UNIX_TIMESTAMP(DATE_FORMAT(window_start, 'yyyy-MM-dd HH:mm:ss')) * 1000 AS STRING), CAST(COUNT(*) AS STRING))
      FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY `Ref`, window_start, window_end
      UNION ALL
      SELECT CONCAT_WS(' ', 'paid', o.ID, p.ID) FROM orders o, payments p
      WHERE o.ID = p.`Ref` AND p.ts BETWEEN o.ts - INTERVAL '1' MINUTE AND o.ts + INTERVAL '1' MINUTE""";

  public static void main(String[] args) throws Exception {
    var config = new Configuration();
    for (var key : List.of("rest.bind-address", "rest.address", "jobmanager.bind-host", "jobmanager.rpc.address", "taskmanager.bind-host", "taskmanager.host")) {
      config.setString(key, "127.0.0.1");
    }
    config.setString("rest.bind-port", "0");
    config.setString("parallelism.default", "2");
    config.setString("table.local-time-zone", "UTC");
    var tables = StreamTableEnvironment.create(StreamExecutionEnvironment.createLocalEnvironment(config));
    for (var name : List.of("orders", "payments")) {
      tables.executeSql(TABLE.formatted(name, args[0], args[1]));
    }
    try (var rows = tables.executeSql(ROWS).collect()) {
      rows.forEachRemaining(row -> System.out.println("row " + row.getField(0)));
    }
    System.exit(0);
  }
}
