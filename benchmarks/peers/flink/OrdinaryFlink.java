// SPDX-License-Identifier: Apache-2.0

import org.apache.flink.table.api.TableEnvironment;

/**
 * Flink SQL's side of the ordinary jobs (benchmarks/ordinary). It runs one job, exactly-once, until its standard input
 * ends.
 *
 * <p>Arguments: the broker, the job, a directory, the application id, and the grace period in ms.
 */
public final class OrdinaryFlink {
  private static final String ORDER =
      "id STRING, customer STRING, product STRING, country STRING, status STRING, cents BIGINT, pieces INT, agent STRING";
  private static final String TIME = "ts TIMESTAMP_LTZ(3) METADATA FROM 'timestamp'";

  /** A job's query, and the columns of its results. */
  private record Job(String columns, String query) {}

  public static void main(String[] args) throws Exception {
    String broker = args[0];
    String name = args[1];
    String id = args[3];
    // A join needs no grace period, and one would delay its results.
    double grace = name.equals("join") ? 0.001 : Long.parseLong(args[4]) / 1000.0;
    Job job = job(name);

    TableEnvironment t = Local.tables(Local.environment(Local.configuration(args[2])));
    t.executeSql("""
        CREATE TABLE orders (%s, %s, WATERMARK FOR ts AS ts - INTERVAL '%s' SECOND) WITH (
          'connector' = 'kafka', 'properties.bootstrap.servers' = '%s', 'topic' = '%5$s-orders', 'format' = 'json',
          'properties.group.id' = '%5$s', 'properties.isolation.level' = 'read_committed',
          'scan.startup.mode' = 'earliest-offset')
        """.formatted(ORDER, TIME, grace, broker, id));
    // The table does not change, so its watermark would hold the join back forever without the idle timeout.
    t.executeSql("""
        CREATE TABLE customers (customer STRING, name STRING, tier STRING, address STRING, %s,
          WATERMARK FOR ts AS ts, PRIMARY KEY (customer) NOT ENFORCED) WITH (
          'connector' = 'upsert-kafka', 'properties.bootstrap.servers' = '%s', 'topic' = '%s-customers',
          'key.format' = 'raw', 'value.format' = 'json', 'value.fields-include' = 'EXCEPT_KEY',
          'scan.watermark.idle-timeout' = '5 s')
        """.formatted(TIME, broker, id));
    t.executeSql("""
        CREATE TABLE results (%s) WITH (
          'connector' = 'kafka', 'properties.bootstrap.servers' = '%s', 'topic' = '%3$s-results',
          'key.format' = 'raw', 'key.fields' = 'customer', 'value.format' = 'json',
          'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '%3$s',
          'properties.transaction.timeout.ms' = '600000')
        """.formatted(job.columns(), broker, id));
    t.executeSql("INSERT INTO results " + job.query()).getJobClient().orElseThrow().getJobExecutionResult()
        .whenComplete((result, failure) -> Local.exit(failure)); // the job ends only if it fails
    System.in.readAllBytes();
    System.exit(0);
  }

  private static Job job(String name) {
    return switch (name) {
      case "windows" -> totals("TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '10' SECOND)");
      case "hopping-10s" -> totals("HOP(TABLE orders, DESCRIPTOR(ts), INTERVAL '10' SECOND, INTERVAL '1' HOUR)");
      case "sessions" -> totals("SESSION(TABLE orders PARTITION BY customer, DESCRIPTOR(ts), INTERVAL '1' SECOND)");
      case "join" -> new Job(ORDER + ", name STRING, tier STRING", """
          SELECT id, o.customer, product, country, status, cents, pieces, agent, name, tier
          FROM orders o JOIN customers FOR SYSTEM_TIME AS OF o.ts c ON o.customer = c.customer
          """);
      case "pattern" -> new Job("customer STRING, id STRING, cents BIGINT", """
          SELECT customer, paid, total FROM (SELECT customer, id, status, cents, ts FROM orders) MATCH_RECOGNIZE (
            PARTITION BY customer ORDER BY ts
            MEASURES C.id AS paid, A.cents + B.cents + C.cents AS total
            AFTER MATCH SKIP PAST LAST ROW
            PATTERN (A B C) WITHIN INTERVAL '1' MINUTE
            DEFINE A AS A.status = 'declined', B AS B.status = 'declined', C AS C.status = 'paid')
          """);
      default -> throw new IllegalArgumentException("there is no job " + name);
    };
  }

  private static Job totals(String windows) {
    return new Job("customer STRING, `start` BIGINT, orders BIGINT, cents BIGINT, largest BIGINT", """
        SELECT customer, MILLIS(window_start), COUNT(*), SUM(cents), MAX(cents)
        FROM TABLE(%s) GROUP BY customer, window_start, window_end
        """.formatted(windows));
  }
}
