// SPDX-License-Identifier: Apache-2.0

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Function;
import org.apache.kafka.common.serialization.Deserializer;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.Serializer;

/** The values of benchmarks/nexmark/model.go, with the bytes of encoding.go. */
interface NexmarkModel {
  record Person(long id, long time, String name, String email, String card, String city, String state, String extra) {}

  Serde<Person> PERSON = serde(
      v -> withTexts(2, v.name, v.email, v.card, v.city, v.state, v.extra).putLong(v.id).putLong(v.time),
      b -> new Person(b.getLong(), b.getLong(), text(b), text(b), text(b), text(b), text(b), text(b)));

  record Auction(long id, long seller, long category, long initialBid, long reserve, long time, long expires,
      String item, String description, String extra) {}

  Serde<Auction> AUCTION = serde(
      v -> withTexts(7, v.item, v.description, v.extra)
          .putLong(v.id).putLong(v.seller).putLong(v.category).putLong(v.initialBid).putLong(v.reserve).putLong(v.time).putLong(v.expires),
      b -> new Auction(b.getLong(), b.getLong(), b.getLong(), b.getLong(), b.getLong(), b.getLong(), b.getLong(), text(b), text(b), text(b)));

  record Bid(long auction, long bidder, long price, long time, String extra) {}

  Serde<Bid> BID = serde(
      v -> withTexts(4, v.extra).putLong(v.auction).putLong(v.bidder).putLong(v.price).putLong(v.time),
      b -> new Bid(b.getLong(), b.getLong(), b.getLong(), b.getLong(), text(b)));

  record Terms(long auction, long seller, long category, long expires) {}

  Serde<Terms> TERMS = serde(
      v -> ByteBuffer.allocate(32).putLong(v.auction).putLong(v.seller).putLong(v.category).putLong(v.expires),
      b -> new Terms(b.getLong(), b.getLong(), b.getLong(), b.getLong()));

  record Offer(long bidder, long price, long time) {}

  Serde<Offer> OFFER = serde(
      v -> ByteBuffer.allocate(24).putLong(v.bidder).putLong(v.price).putLong(v.time),
      b -> new Offer(b.getLong(), b.getLong(), b.getLong()));

  record Lot(long seller, String item) {}

  Serde<Lot> LOT = serde(
      v -> withTexts(1, v.item).putLong(v.seller),
      b -> new Lot(b.getLong(), text(b)));

  record Seller(String name, String city, String state) {}

  Serde<Seller> SELLER = serde(
      v -> withTexts(0, v.name, v.city, v.state),
      b -> new Seller(text(b), text(b), text(b)));

  record Listing(String item, String name, String city, String state) {}

  Serde<Listing> LISTING = serde(
      v -> withTexts(0, v.item, v.name, v.city, v.state),
      b -> new Listing(text(b), text(b), text(b), text(b)));

  record Total(long sum, long count) {}

  Serde<Total> TOTAL = serde(
      v -> ByteBuffer.allocate(16).putLong(v.sum).putLong(v.count),
      b -> new Total(b.getLong(), b.getLong()));

  record Tally(long auction, long bids) {}

  Serde<Tally> TALLY = serde(
      v -> ByteBuffer.allocate(16).putLong(v.auction).putLong(v.bids),
      b -> new Tally(b.getLong(), b.getLong()));

  record Newcomer(long window, String name) {}

  Serde<Newcomer> NEWCOMER = serde(
      v -> withTexts(1, v.name).putLong(v.window),
      b -> new Newcomer(b.getLong(), text(b)));

  record Statistics(long bids, long low, long middle, long high, long min, long max, long average, long sum) {}

  Serde<Statistics> STATISTICS = serde(
      v -> ByteBuffer.allocate(64).putLong(v.bids).putLong(v.low).putLong(v.middle).putLong(v.high)
          .putLong(v.min).putLong(v.max).putLong(v.average).putLong(v.sum),
      b -> new Statistics(b.getLong(), b.getLong(), b.getLong(), b.getLong(), b.getLong(), b.getLong(), b.getLong(), b.getLong()));

  record Interest(long bidder, long auction) {}

  Serde<Interest> INTEREST = serde(
      v -> ByteBuffer.allocate(16).putLong(v.bidder).putLong(v.auction),
      b -> new Interest(b.getLong(), b.getLong()));

  record Sale(long auction, long seller, long category, long expires, long bidder, long price, long time) {
    static final int BYTES = 56;

    ByteBuffer write(ByteBuffer b) {
      return b.putLong(auction).putLong(seller).putLong(category).putLong(expires).putLong(bidder).putLong(price).putLong(time);
    }

    static Sale read(ByteBuffer b) {
      return new Sale(b.getLong(), b.getLong(), b.getLong(), b.getLong(), b.getLong(), b.getLong(), b.getLong());
    }
  }

  Serde<Sale> SALE = serde(v -> v.write(ByteBuffer.allocate(Sale.BYTES)), Sale::read);

  Serde<List<Sale>> RECENT_SALES = serde(
      all -> {
        ByteBuffer b = ByteBuffer.allocate(Sale.BYTES * all.size());
        all.forEach(s -> s.write(b));
        return b;
      },
      b -> {
        List<Sale> all = new ArrayList<>();
        while (b.hasRemaining()) {
          all.add(Sale.read(b));
        }
        return all;
      });

  private static <T> Serde<T> serde(Function<T, ByteBuffer> write, Function<ByteBuffer, T> read) {
    Serializer<T> out = (topic, v) -> v == null ? null : write.apply(v).array();
    Deserializer<T> in = (topic, bytes) -> bytes == null ? null : read.apply(ByteBuffer.wrap(bytes));
    return Serdes.serdeFrom(out, in);
  }

  /** Returns a buffer that ends with the texts, and has room for so many numbers before them. */
  private static ByteBuffer withTexts(int numbers, String... texts) {
    byte[][] encoded = new byte[texts.length][];
    int size = 8 * numbers;
    for (int i = 0; i < texts.length; i++) {
      encoded[i] = texts[i].getBytes(StandardCharsets.UTF_8);
      size += 2 + encoded[i].length;
    }
    ByteBuffer b = ByteBuffer.allocate(size).position(8 * numbers);
    for (byte[] text : encoded) {
      b.putShort((short) text.length).put(text);
    }
    return b.rewind();
  }

  private static String text(ByteBuffer b) {
    int length = Short.toUnsignedInt(b.getShort());
    String s = new String(b.array(), b.position(), length, StandardCharsets.UTF_8);
    b.position(b.position() + length);
    return s;
  }
}
