// SPDX-License-Identifier: Apache-2.0

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.Table;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;

/**
 * Flink SQL's side of NEXMark, at-least-once. Each query has the final results of benchmarks/nexmark/naive.go.
 *
 * <p>Arguments: the broker, and a directory. It reads one command per line, and responds to each with one line:
 *
 * <pre>
 * plan ID QUERY PREFIX   plans a job that reads the topics PREFIX-*, and writes the topic ID; "planned"
 * run ID                 runs the job in streaming mode to the end of its input, which closes all windows; "running"
 * stop                   "stopped"
 * </pre>
 */
public final class NexmarkFlink {
  /** A query whose first columns, named k1, k2 and so on, are the key. Its results are updates or only insertions. */
  private record Query(boolean updates, String sql) {}

  private static final String BID = "auction, bidder, price, ms, extra";
  private static final String TEN_SECONDS = "DESCRIPTOR(ts), INTERVAL '10' SECOND";
  private static final String SALES =
      "auctions a JOIN bids b ON a.id = b.auction AND b.ms BETWEEN a.ms AND a.expires";
  private static final String PRICES =
      "(SELECT id, seller, category, expires, MAX(price) price FROM " + SALES + " GROUP BY id, seller, category, expires)";

  private static Query query(String name) {
    return switch (name) {
      case "q0" -> new Query(false, "SELECT auction k1, " + BID + " FROM bids");
      case "q1" -> new Query(false, "SELECT auction k1, auction, bidder, price * 908 / 1000 euros, ms, extra FROM bids");
      case "q2" -> new Query(false, "SELECT auction k1, price FROM bids WHERE MOD(auction, 123) = 0");
      case "q3" -> new Query(false, """
          SELECT a.id k1, item, name, city, state FROM auctions a JOIN persons p ON a.seller = p.id
          WHERE category = 10 AND state IN ('OR', 'ID', 'CA')""");
      case "q4" -> new Query(true, "SELECT category k1, AVG(price) price FROM " + PRICES + " GROUP BY category");
      case "q5" -> new Query(false, "SELECT MILLIS(window_start) k1, auction, bids FROM " + top(1, """
          (SELECT window_start, window_end, auction, COUNT(*) bids
           FROM TABLE(HOP(TABLE bids, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
           GROUP BY window_start, window_end, auction)""", "window_start, window_end", "bids DESC, auction"));
      case "q6" -> new Query(true,
          "SELECT seller k1, AVG(price) price FROM " + top(10, PRICES, "seller", "expires DESC, id DESC") + " GROUP BY seller");
      case "q7" -> new Query(false, "SELECT MILLIS(window_start) k1, " + BID + " FROM "
          + top(1, "TABLE(TUMBLE(TABLE bids, " + TEN_SECONDS + "))", "window_start, window_end", "price DESC, auction, ms"));
      case "q8" -> new Query(false, """
          SELECT id k1, MILLIS(p.window_start) registered, name
          FROM (SELECT id, name, window_start, window_end FROM TABLE(TUMBLE(TABLE persons, %1$s))) p
          JOIN (SELECT seller, window_start, window_end FROM TABLE(TUMBLE(TABLE auctions, %1$s))
                GROUP BY seller, window_start, window_end) a
          ON id = seller AND p.window_start = a.window_start AND p.window_end = a.window_end""".formatted(TEN_SECONDS));
      case "q9" -> new Query(true, "SELECT id k1, id, seller, category, expires, bidder, price, ms FROM "
          + top(1, "(SELECT id, seller, category, expires, bidder, price, b.ms FROM " + SALES + ")", "id", "price DESC, ms"));
      case "q11" -> new Query(false, """
          SELECT bidder k1, MAX(ms) k2, MIN(ms) k3, COUNT(*) bids
          FROM TABLE(SESSION(TABLE bids PARTITION BY bidder, %s))
          GROUP BY bidder, window_start, window_end""".formatted(TEN_SECONDS));
      case "q12" -> new Query(false, """
          SELECT bidder k1, MILLIS(window_start) k2, COUNT(*) bids FROM TABLE(TUMBLE(TABLE bids, %s))
          GROUP BY bidder, window_start, window_end""".formatted(TEN_SECONDS));
      case "q17" -> new Query(false, """
          SELECT auction k1, MILLIS(window_start) k2, COUNT(*) bids, COUNT(*) FILTER (WHERE price < 10000) low,
            COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000) middle,
            COUNT(*) FILTER (WHERE price >= 1000000) high,
            MIN(price) lowest, MAX(price) highest, AVG(price) average, SUM(price) total
          FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '1' DAY)) GROUP BY auction, window_start, window_end""");
      case "q18" -> new Query(true, "SELECT bidder k1, auction k2, " + BID + " FROM " + latest("bids", "bidder, auction"));
      case "table-join" -> new Query(true, "SELECT id k1, id, seller, category, expires, bidder, price, b.ms FROM "
          + latest("auctions", "id") + " a JOIN " + latest("bids", "auction") + " b ON id = auction");
      case "foreign-key-join" -> new Query(true, "SELECT a.id k1, item, name, city, state FROM "
          + latest("auctions", "id") + " a JOIN " + latest("persons", "id") + " p ON seller = p.id");
      default -> throw new IllegalArgumentException("there is no query " + name);
    };
  }

  /** Returns a subquery with the first n rows of each partition. */
  private static String top(int n, String rows, String partition, String order) {
    return "(SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY %s ORDER BY %s) place FROM %s) WHERE place <= %d)"
        .formatted(partition, order, rows, n);
  }

  private static String latest(String rows, String key) {
    return top(1, rows, key, "ts DESC");
  }

  public static void main(String[] args) throws Exception {
    Configuration c = Local.configuration(args[1]);
    c.setString("table.exec.mini-batch.enabled", "true"); // caches updates for as long as the other engines
    c.setString("table.exec.mini-batch.allow-latency", "100 ms");
    c.setString("table.exec.mini-batch.size", "50000");
    c.setString("table.exec.sink.require-on-conflict", "false");
    MiniCluster cluster = new MiniCluster(
        new MiniClusterConfiguration.Builder().setConfiguration(c).setNumSlotsPerTaskManager(Local.PARALLELISM).build());
    cluster.start();
    JobGraph job = null;
    BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
    try {
      for (String line = commands.readLine(); line != null; line = commands.readLine()) {
        String[] words = line.split(" ");
        switch (words[0]) {
          case "plan" -> {
            job = plan(c, args[0], query(words[2]), words[3], words[1]);
            System.out.println("planned");
          }
          case "run" -> {
            cluster.executeJobBlocking(job);
            System.out.println("running");
          }
          default -> System.out.println("stopped");
        }
      }
    } catch (Exception e) {
      Local.exit(e);
    }
    System.exit(0);
  }

  private static JobGraph plan(Configuration c, String broker, Query query, String prefix, String id) {
    StreamExecutionEnvironment env = Local.environment(c);
    StreamTableEnvironment t = Local.tables(env);
    String source = """
        CREATE TABLE %s (%s, ts TIMESTAMP_LTZ(3) METADATA FROM 'timestamp', WATERMARK FOR ts AS ts - INTERVAL '0.001' SECOND)
        WITH ('connector' = 'kafka', 'properties.bootstrap.servers' = '%s', 'topic' = '%s-%1$s', 'format' = 'nexmark',
          'properties.group.id' = '%s', 'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset')""";
    t.executeSql(source.formatted("persons",
        "id BIGINT, ms BIGINT, name STRING, email STRING, card STRING, city STRING, state STRING, extra STRING", broker, prefix, id));
    t.executeSql(source.formatted("auctions", "id BIGINT, seller BIGINT, category BIGINT, opening BIGINT, reserve BIGINT, "
        + "ms BIGINT, expires BIGINT, item STRING, description STRING, extra STRING", broker, prefix, id));
    t.executeSql(source.formatted("bids", "auction BIGINT, bidder BIGINT, price BIGINT, ms BIGINT, extra STRING", broker, prefix, id));

    Table results = t.sqlQuery(query.sql());
    List<String> keys = results.getResolvedSchema().getColumnNames().stream().filter(name -> name.matches("k\\d")).toList();
    String columns = results.getResolvedSchema().getColumns().stream()
        .map(column -> column.getName() + " " + column.getDataType().nullable()).collect(Collectors.joining(", "));
    String connector = "'connector' = 'kafka', 'key.fields' = '" + String.join(";", keys) + "'";
    if (query.updates()) {
      columns += ", PRIMARY KEY (" + String.join(", ", keys) + ") NOT ENFORCED";
      connector = "'connector' = 'upsert-kafka'";
    }
    t.executeSql("""
        CREATE TABLE results (%s) WITH (%s, 'properties.bootstrap.servers' = '%s', 'topic' = '%s',
          'key.format' = 'nexmark', 'value.format' = 'nexmark', 'value.fields-include' = 'EXCEPT_KEY',
          'properties.linger.ms' = '10', 'properties.batch.size' = '1048576')""".formatted(columns, connector, broker, id));
    t.createStatementSet().add(results.insertInto("results")).attachAsDataStream();
    return env.getStreamGraph().getJobGraph();
  }
}
