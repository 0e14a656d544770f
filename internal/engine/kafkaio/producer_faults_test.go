// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
)

// brittle is a connection that breaks after some bytes, one way or the other.
type brittle struct {
	net.Conn
	left atomic.Int64
}

func (c *brittle) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.wear(n)
	return n, err
}

func (c *brittle) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.wear(n)
	return n, err
}

func (c *brittle) wear(n int) {
	if c.left.Add(-int64(n)) < 0 {
		_ = c.Conn.Close() // what was written may have arrived, or not
	}
}

// Connections that break again and again, before and after the broker has taken what was
// sent: each record is there once, in the order in which it was appended.
func TestALaneOutlivesItsConnections(t *testing.T) {
	for name, extra := range map[string][]kgo.Opt{
		"plain":      {kgo.ProducerBatchCompression(kgo.NoCompression())},
		"compressed": {kgo.ProducerBatchCompression(kgo.ZstdCompression())},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := bundled(t)
			whole := cfg
			var broken atomic.Int64
			rng := rand.New(rand.NewPCG(7, 7))
			sizes := make(chan int64, 1000)
			for range cap(sizes) {
				sizes <- 4_000 + rng.Int64N(30_000)
			}
			cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := whole.Dialer(ctx, network, address)
				if err != nil {
					return nil, err
				}
				c := &brittle{Conn: conn}
				c.left.Store(1 << 40)
				select {
				case n := <-sizes:
					c.left.Store(n)
					broken.Add(1)
				default: // there were enough
				}
				return c, nil
			}
			cfg.Extra = append(extra, kgo.ProducerBatchMaxBytes(4000), kgo.ProducerLinger(time.Millisecond))
			create(t, open(t, whole), "worn", 3, nil)
			k := open(t, cfg)
			l := k.Producer()
			dests := []*kafkaio.Dest{kafkaio.NewDest("worn", 0), kafkaio.NewDest("worn", 1), kafkaio.NewDest("worn", kafkaio.AnyPartition)}
			const records = 6000
			for i := range records {
				d := dests[i%3]
				key := []byte(nil)
				if d.Num == kafkaio.AnyPartition {
					key = keyOf(t, 2, 3) // no other destination's partition
				}
				if err := l.Append(d, key, fmt.Appendf(nil, "%d %x", i, rng.Uint64()), int64(i), nil); err != nil {
					t.Fatal(err)
				}
				if i%1000 == 999 {
					if err := barrier(t, l); err != nil {
						t.Fatal(err)
					}
				}
			}
			if broken.Load() < 3 {
				t.Errorf("%d connections broke: the test shows nothing", broken.Load())
			}
			all := open(t, whole)
			for num := range int32(3) {
				r := all.Read(kafkaio.Partition{Topic: "worn", Num: num}, topicID(t, all, "worn"), 0, records/3)
				recs, next := read(t, r)
				if len(recs) != records/3 || next.Offset != records/3 {
					t.Fatalf("partition %d has %d records up to %d, want %d", num, len(recs), next.Offset, records/3)
				}
				for i, rec := range recs {
					if want := fmt.Sprint(3*i + int(num)); !strings.HasPrefix(string(rec.Value), want+" ") {
						t.Fatalf("partition %d has %s as its record %d, want %s", num, rec.Value, i, want)
					}
				}
				ends, err := all.Ends(within(t, testkit.Patience), []kafkaio.Partition{{Topic: "worn", Num: num}})
				if err != nil || ends[kafkaio.Partition{Topic: "worn", Num: num}].Offset != records/3 {
					t.Errorf("partition %d ends at %v (%v), want %d", num, ends, err, records/3)
				}
			}
			if last := dests[1].Last(); last >= records/3 {
				t.Errorf("the last acknowledged offset is %d", last)
			}
		})
	}
}

// keyOf is a key of a partition.
func keyOf(t *testing.T, num, of int32) []byte {
	t.Helper()
	for i := range 100 {
		if key := fmt.Appendf(nil, "k%d", i); kafkaio.PartitionFor(key, of) == num {
			return key
		}
	}
	t.Fatal("no key goes there")
	return nil
}

func topicID(t *testing.T, k *kafkaio.Kafka, name string) [16]byte {
	t.Helper()
	found, err := k.Topics(within(t, testkit.Patience), name)
	if err != nil {
		t.Fatal(err)
	}
	return found[name].ID
}

// Records without a key go to one partition until its batch is full, and then to another
// (KIP-480): over some batches, to all of them.
func TestRecordsWithoutAKeyGoEverywhere(t *testing.T) {
	cfg := bundled(t)
	cfg.Extra = []kgo.Opt{kgo.ProducerBatchMaxBytes(1000)}
	k := open(t, cfg)
	create(t, k, "spread", 4, nil)
	l, d := k.Producer(), kafkaio.NewDest("spread", kafkaio.AnyPartition)
	const records = 3000
	for range records {
		if err := l.Append(d, nil, make([]byte, 20), 1, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := barrier(t, l); err != nil {
		t.Fatal(err)
	}
	var parts []kafkaio.Partition
	for num := range int32(4) {
		parts = append(parts, kafkaio.Partition{Topic: "spread", Num: num})
	}
	ends, err := k.Ends(within(t, testkit.Patience), parts)
	if err != nil {
		t.Fatal(err)
	}
	sum := int64(0)
	for _, p := range parts {
		n := ends[p].Offset
		if sum += n; n < records/40 {
			t.Errorf("%v has %d of %d records", p, n, records)
		}
	}
	if sum != records {
		t.Errorf("there are %d records, want %d", sum, records)
	}
}

// A batch that the broker refuses ends its lane, and no other one.
func TestARecordThatIsTooLargeEndsItsLane(t *testing.T) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		topic := cfg.Group + "-narrow"
		k := open(t, cfg)
		create(t, k, topic, 1, map[string]string{"max.message.bytes": "1000"})
		bad, good := k.Producer(), k.Producer()
		noise := make([]byte, 5000) // as large when it is compressed
		_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
		if err := bad.Append(kafkaio.NewDest(topic, 0), nil, noise, 1, nil); err != nil {
			t.Fatal(err)
		}
		if err := barrier(t, bad); err == nil {
			t.Error("a record of 5000 bytes is taken where 1000 are")
		}
		d := kafkaio.NewDest(topic, 0)
		if err := good.Append(d, nil, []byte("v"), 1, nil); err != nil {
			t.Fatal(err)
		}
		if err := barrier(t, good); err != nil || d.Last() != 0 {
			t.Errorf("another lane's barrier answers %v, its record has offset %d", err, d.Last())
		}
	})
}

// Nothing goes through a link that was closed.
func TestAClosedLaneTakesNothing(t *testing.T) {
	k := open(t, bundled(t))
	create(t, k, "shut", 1, nil)
	l := k.Producer()
	k.Close()
	for _, l := range []kafkaio.Producer{l, k.Producer()} {
		_ = l.Append(kafkaio.NewDest("shut", 0), nil, nil, 1, nil) // may tell already
		if err := barrier(t, l); err == nil {
			t.Error("a lane of a closed link reaches a barrier")
		}
	}
}

// What a lane has not sent when it is closed never arrives: somebody else may write by then.
func TestAClosedLaneDropsWhatWaits(t *testing.T) {
	for _, byRecord := range []bool{false, true} {
		t.Run(fmt.Sprintf("by record=%v", byRecord), func(t *testing.T) {
			cfg := bundled(t)
			all := open(t, cfg)
			create(t, all, "dropped", 1, nil)
			var away atomic.Bool
			way := cfg.Dialer
			cfg.ByRecord = byRecord
			cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
				if away.Load() {
					return nil, errors.New("away")
				}
				return way(ctx, network, address)
			}
			k := open(t, cfg)
			away.Store(true)
			old, next := k.Producer(), k.Producer()
			if err := old.Append(kafkaio.NewDest("dropped", 0), nil, []byte("old"), 1, nil); err != nil {
				t.Fatal(err)
			}
			old.Close()
			if err := barrier(t, old); err == nil {
				t.Error("a lane that was closed reaches a barrier")
			}
			away.Store(false)
			if err := next.Append(kafkaio.NewDest("dropped", 0), nil, []byte("new"), 1, nil); err != nil {
				t.Fatal(err)
			}
			if err := barrier(t, next); err != nil {
				t.Fatal(err)
			}
			recs, _ := read(t, all.Read(kafkaio.Partition{Topic: "dropped"}, topicID(t, all, "dropped"), 0, 1))
			if len(recs) != 1 || string(recs[0].Value) != "new" {
				t.Errorf("the topic has %v, want what came after the lane was closed", recs)
			}
		})
	}
}

// damaging is a connection that changes the last byte of produce requests, as often as left says.
type damaging struct {
	net.Conn
	left *atomic.Int64
}

func (c damaging) Write(b []byte) (int, error) {
	if len(b) > 100 && b[4] == 0 && b[5] == 0 && c.left.Add(-1) >= 0 {
		b = bytes.Clone(b)
		b[len(b)-8]++ // of the value: tags follow
	}
	return c.Conn.Write(b)
}

func TestABatchThatIsDamagedOnItsWayIsSentAgain(t *testing.T) {
	for _, tt := range []struct {
		name  string
		times int64
		lost  bool
	}{{"twice", 2, false}, {"always", 1000, true}} {
		t.Run(tt.name, func(t *testing.T) {
			cfg := bundled(t)
			create(t, open(t, cfg), "damaged", 1, nil)
			var left atomic.Int64
			left.Store(tt.times)
			way := cfg.Dialer
			cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
				c, err := way(ctx, network, address)
				return damaging{c, &left}, err
			}
			l, d := open(t, cfg).Producer(), kafkaio.NewDest("damaged", 0)
			if err := l.Append(d, nil, bytes.Repeat([]byte("v"), 200), 1, nil); err != nil {
				t.Fatal(err)
			}
			err := barrier(t, l)
			if tt.lost && !kafkaio.Renewable(err) || !tt.lost && (err != nil || d.Last() != 0) {
				t.Errorf("the barrier answers %v, the record has offset %d", err, d.Last())
			}
		})
	}
}

// What a window adds to a key does not move it.
func TestTheEndOfAKeyMayNotCount(t *testing.T) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		topic := cfg.Group + "-windows"
		k := open(t, cfg)
		create(t, k, topic, 4, nil)
		l, d := k.Producer(), kafkaio.NewDest(topic, kafkaio.AnyPartition)
		d.KeySuffix = 8
		var want [4]int64
		for i := range 20 {
			key := fmt.Appendf(nil, "key %d", i)
			for start := range uint64(5) {
				want[kafkaio.PartitionFor(key, 4)]++
				if err := l.Append(d, binary.BigEndian.AppendUint64(key, start), nil, 1, nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		for num, n := range want {
			p := kafkaio.Partition{Topic: topic, Num: int32(num)}
			if ends, err := k.Ends(within(t, testkit.Patience), []kafkaio.Partition{p}); err != nil || ends[p].Offset != n {
				t.Errorf("%v has %d records (%v), want %d", p, ends[p].Offset, err, n)
			}
		}
	})
}
