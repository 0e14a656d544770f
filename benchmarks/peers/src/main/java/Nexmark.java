// SPDX-License-Identifier: Apache-2.0

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.StreamJoined;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.Windowed;
import org.apache.kafka.streams.kstream.WindowedSerdes;

/**
 * The programs of benchmarks/nexmark/queries, with the same final results. The record cache replaces window.OnCommit and
 * window.OnClose. A repartition topic mixes the records of tasks that are minutes apart, so windows after one need DRIFT.
 */
record Nexmark(StreamsBuilder builder, String prefix, String output) implements NexmarkModel {
  private static final Duration PERIOD = Duration.ofSeconds(10);
  private static final Duration DAY = Duration.ofDays(1);
  private static final Duration DRIFT = Duration.ofHours(1);
  private static final Duration LONGEST_AUCTION = Duration.ofMillis(334);
  private static final Serde<Long> LONG = Serdes.Long();
  private static final Comparator<Sale> LAST_FIRST =
      Comparator.comparingLong(Sale::expires).thenComparingLong(Sale::auction).reversed();

  void build(String query) {
    switch (query) {
      case "q0" -> bids().to(output, Produced.with(LONG, BID));
      case "q1" -> bids()
          .mapValues(b -> new Bid(b.auction(), b.bidder(), b.price() * 908 / 1000, b.time(), b.extra()))
          .to(output, Produced.with(LONG, BID));
      case "q2" -> bids()
          .filter((auction, b) -> auction % 123 == 0)
          .mapValues(Bid::price)
          .to(output, Produced.with(LONG, LONG));
      case "q2-early" -> builder.stream(prefix + "-bids", Consumed.with(LONG, Serdes.ByteArray()))
          .filter((auction, bytes) -> auction % 123 == 0)
          .mapValues(bytes -> BID.deserializer().deserialize(null, bytes).price())
          .to(output, Produced.with(LONG, LONG));
      case "q3" -> listings(
          auctions().filter((id, a) -> a.category() == 10),
          persons().filter((id, p) -> p.state().equals("OR") || p.state().equals("ID") || p.state().equals("CA")));
      case "q4" -> winners()
          .groupBy((id, s) -> KeyValue.pair(s.category(), s), Grouped.with("by-category", LONG, SALE))
          .aggregate(() -> new Total(0, 0),
              (category, s, a) -> new Total(a.sum() + s.price(), a.count() + 1),
              (category, s, a) -> new Total(a.sum() - s.price(), a.count() - 1), Materialized.with(LONG, TOTAL))
          .mapValues(a -> a.sum() / Math.max(1, a.count()))
          .toStream().to(output, Produced.with(LONG, LONG));
      case "q5" -> bids().groupByKey()
          .windowedBy(TimeWindows.ofSizeWithNoGrace(PERIOD).advanceBy(Duration.ofSeconds(2)))
          .count()
          .toStream().map((w, n) -> KeyValue.pair(w.window().start(), new Tally(w.key(), n)))
          .groupByKey(Grouped.with("by-window", LONG, TALLY))
          .reduce((a, b) -> b.bids() > a.bids() || b.bids() == a.bids() && b.auction() < a.auction() ? b : a)
          .toStream().to(output, Produced.with(LONG, TALLY));
      case "q6" -> winners().toStream()
          .groupBy((id, s) -> s.seller(), Grouped.with("by-seller", LONG, SALE))
          .aggregate(ArrayList::new, (seller, s, all) -> withSale(all, s), Materialized.with(LONG, RECENT_SALES))
          .mapValues(Nexmark::average)
          .toStream().to(output, Produced.with(LONG, LONG));
      case "q7" -> bids().groupByKey()
          .windowedBy(TimeWindows.ofSizeWithNoGrace(PERIOD))
          .reduce(Nexmark::higher)
          .toStream().groupBy((w, b) -> w.window().start(), Grouped.with("by-window", LONG, BID))
          .reduce(Nexmark::higher)
          .toStream().to(output, Produced.with(LONG, BID));
      case "q8" -> persons()
          .mapValues(p -> new Newcomer(start(p.time()), p.name()))
          .join(auctions().map((id, a) -> KeyValue.pair(a.seller(), start(a.time()))),
              (Newcomer n, Long opened) -> n.window() == opened ? n : null,
              JoinWindows.ofTimeDifferenceAndGrace(PERIOD, DRIFT), StreamJoined.with(LONG, NEWCOMER, LONG))
          .filter((id, n) -> n != null)
          .to(output, Produced.with(LONG, NEWCOMER));
      case "q9" -> winners().toStream().to(output, Produced.with(LONG, SALE));
      case "q11" -> byBidder()
          .windowedBy(SessionWindows.ofInactivityGapAndGrace(PERIOD, DRIFT))
          .count()
          .toStream().to(output, Produced.with(WindowedSerdes.sessionWindowedSerdeFrom(Long.class), LONG));
      case "q12" -> byBidder()
          .windowedBy(TimeWindows.ofSizeAndGrace(PERIOD, DRIFT))
          .count()
          .toStream().to(output, Produced.with(windowed(PERIOD), LONG));
      case "q17" -> bids().groupByKey()
          .windowedBy(TimeWindows.ofSizeWithNoGrace(DAY))
          .aggregate(() -> new Statistics(0, 0, 0, 0, Long.MAX_VALUE, 0, 0, 0),
              (auction, b, s) -> withPrice(s, b.price()), Materialized.with(LONG, STATISTICS))
          .toStream().to(output, Produced.with(windowed(DAY), STATISTICS));
      case "q18" -> bids()
          .groupBy((auction, b) -> new Interest(b.bidder(), b.auction()), Grouped.with("by-interest", INTEREST, BID))
          .reduce((a, b) -> b)
          .toStream().to(output, Produced.with(INTEREST, BID));
      case "table-join" -> auctions().mapValues(Nexmark::terms).toTable(Materialized.with(LONG, TERMS))
          .join(bids().mapValues(Nexmark::offer).toTable(Materialized.with(LONG, OFFER)), Nexmark::sale)
          .toStream().to(output, Produced.with(LONG, SALE));
      case "foreign-key-join" -> listings(auctions(), persons());
      default -> throw new IllegalArgumentException("no topology " + query);
    }
  }

  private KStream<Long, Person> persons() {
    return builder.stream(prefix + "-persons", Consumed.with(LONG, PERSON));
  }

  private KStream<Long, Auction> auctions() {
    return builder.stream(prefix + "-auctions", Consumed.with(LONG, AUCTION));
  }

  private KStream<Long, Bid> bids() {
    return builder.stream(prefix + "-bids", Consumed.with(LONG, BID));
  }

  private void listings(KStream<Long, Auction> auctions, KStream<Long, Person> persons) {
    KTable<Long, Seller> sellers =
        persons.mapValues(p -> new Seller(p.name(), p.city(), p.state())).toTable(Materialized.with(LONG, SELLER));
    auctions.mapValues(a -> new Lot(a.seller(), a.item())).toTable(Materialized.with(LONG, LOT))
        .join(sellers, (Lot l) -> l.seller(), (l, s) -> new Listing(l.item(), s.name(), s.city(), s.state()))
        .toStream().to(output, Produced.with(LONG, LISTING));
  }

  private KTable<Long, Sale> winners() {
    return auctions().mapValues(Nexmark::terms)
        .join(bids().mapValues(Nexmark::offer), Nexmark::sale,
            JoinWindows.ofTimeDifferenceAndGrace(LONGEST_AUCTION, Duration.ofSeconds(1)).before(Duration.ZERO),
            StreamJoined.with(LONG, TERMS, OFFER))
        .filter((id, s) -> s.time() <= s.expires())
        .groupByKey(Grouped.with(LONG, SALE))
        .reduce((a, b) -> b.price() > a.price() ? b : a);
  }

  private KGroupedStream<Long, Long> byBidder() {
    return bids().map((auction, b) -> KeyValue.pair(b.bidder(), auction)).groupByKey(Grouped.with("by-bidder", LONG, LONG));
  }

  private static Serde<Windowed<Long>> windowed(Duration size) {
    return WindowedSerdes.timeWindowedSerdeFrom(Long.class, size.toMillis());
  }

  private static long start(long at) {
    return at - at % PERIOD.toMillis();
  }

  private static Terms terms(Auction a) {
    return new Terms(a.id(), a.seller(), a.category(), a.expires());
  }

  private static Offer offer(Bid b) {
    return new Offer(b.bidder(), b.price(), b.time());
  }

  private static Sale sale(Terms a, Offer b) {
    return new Sale(a.auction(), a.seller(), a.category(), a.expires(), b.bidder(), b.price(), b.time());
  }

  private static Bid higher(Bid a, Bid b) {
    return b.price() > a.price() || b.price() == a.price() && b.auction() < a.auction() ? b : a;
  }

  private static List<Sale> withSale(List<Sale> all, Sale s) {
    int i = Collections.binarySearch(all, s, LAST_FIRST);
    if (i >= 0) {
      all.set(i, s);
      return all;
    }
    all.add(-i - 1, s);
    return all.subList(0, Math.min(10, all.size()));
  }

  private static long average(List<Sale> all) {
    long sum = 0;
    for (Sale s : all) {
      sum += s.price();
    }
    return sum / all.size();
  }

  private static Statistics withPrice(Statistics s, long price) {
    long low = price < 10_000 ? 1 : 0;
    long high = price >= 1_000_000 ? 1 : 0;
    long sum = s.sum() + price;
    return new Statistics(s.bids() + 1, s.low() + low, s.middle() + 1 - low - high, s.high() + high,
        Math.min(s.min(), price), Math.max(s.max(), price), sum / (s.bids() + 1), sum);
  }
}
