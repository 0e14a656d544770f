// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

const (
	murmur2, crc, fnv, custom = partitioning.Murmur2, partitioning.CRC32, partitioning.FNV1a, partitioning.Custom
	wrongPartition            = "is in the wrong partition"
)

// anyPartition is for tests that choose the partitions of their records.
var anyPartition = kstream.PartitionedBy(topic.Custom)

// keyedCluster has the topics in and rows, with four partitions, and out and dead.
func keyedCluster() *kafkaiotest.Cluster {
	c := cluster(4)
	c.Create("rows", 4, nil)
	c.Create("dead", 1, nil)
	return c
}

// produceBy writes keys as a client with a partitioner does. The custom one goes by the last byte.
func produceBy(c *kafkaiotest.Cluster, by partitioning.Partitioner, name string, keys ...string) {
	for _, key := range keys {
		partition := by.Partition([]byte(key), 4)
		if by == custom {
			partition = int32(key[len(key)-1] % 4)
		}
		c.Append(name, partition, plan.Raw{Key: []byte(key), Value: []byte(key), Timestamp: time.Now().UnixMilli()})
	}
}

func numberedKeys(format string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf(format, i))
	}
	return keys
}

// tellingKey returns a key that each partitioner puts into another partition.
func tellingKey() string {
	keys := numberedKeys("telling-%d", 100)
	return keys[slices.IndexFunc(keys, func(key string) bool {
		m, c, f := murmur2.Partition([]byte(key), 4), crc.Partition([]byte(key), 4), fnv.Partition([]byte(key), 4)
		return m != c && c != f && f != m
	})]
}

// runOut lets an application process all that there is.
func runOut() { time.Sleep(5 * time.Second) } // synctest's clock

// wantOutcome expects an error with some text or, if that is empty, so many results.
func wantOutcome(t *testing.T, c *kafkaiotest.Cluster, a *engine.App, stop string, results int) {
	t.Helper()
	runOut()
	got, err := len(c.Records(kafkaio.Partition{Topic: "out"})), a.Err()
	if stop == "" && (err != nil || got != results) {
		t.Errorf("%d results and error %v, want %d and none", got, err, results)
	}
	if stop != "" && (err == nil || !strings.Contains(err.Error(), stop)) {
		t.Errorf("%d results and error %v, want an error with %q", got, err, stop)
	}
}

func deadLetters(cfg *engine.Config) {
	cfg.Policies[plan.Decoding] = plan.Policy{Action: plan.DeadLetter, Topic: "dead"}
}

func countByKey(options ...kstream.SourceOptionFor[string, string]) func(*processor.Topology) {
	return func(top *processor.Topology) {
		kstream.From(top, plain("in"), options...).GroupByKey().Count("n").To(topic.Of[string, int64]("out"))
	}
}

func TestJoinedKeysMeetOrTheApplicationStops(t *testing.T) {
	glue, value := func(a, b string) string { return a + b }, func(_, v string) string { return v }
	byKey := func(p topic.Partitioner) func(*processor.Topology) {
		return func(top *processor.Topology) {
			rows := ktable.FromWith(top, "rows", plain("rows"), ktable.PartitionedBy(p))
			kstream.From(top, plain("in"), kstream.PartitionedBy(p)).JoinTable(rows, glue).To(plain("out"))
		}
	}
	selected := func(top *processor.Topology) {
		kstream.From(top, plain("in")).SelectKey(value).JoinTable(ktable.From(top, "rows", plain("rows")), glue, kstream.Named("by")).To(plain("out"))
	}
	foreign := func(top *processor.Topology) {
		ktable.From(top, "left", plain("in")).JoinForeign("f", ktable.From(top, "rows", plain("rows")), value, glue).To(plain("out"))
	}
	repartitioned := func(top *processor.Topology) {
		kstream.From(top, plain("in")).JoinTable(kstream.From(top, plain("rows")).Repartition("r").ToTable("rows"), glue).To(plain("out"))
	}
	for name, tt := range map[string]struct {
		define   func(*processor.Topology)
		in, rows partitioning.Partitioner
		stop     string
	}{
		"both by murmur2":                  {byKey(""), murmur2, murmur2, ""},
		"both by librdkafka":               {byKey(""), crc, crc, ""},
		"both by Sarama":                   {byKey(""), fnv, fnv, ""},
		"the stream by librdkafka":         {byKey(""), crc, murmur2, `the other keys of ["in" "rows"] are partitioned by murmur2, and this one fits crc32`},
		"the table by librdkafka":          {byKey(""), murmur2, crc, "are partitioned by crc32, and this one fits murmur2"},
		"a custom partitioner":             {byKey(""), custom, custom, "PartitionedBy(topic.Custom)"},
		"a custom one that is declared":    {byKey(topic.Custom), custom, custom, ""},
		"another than is declared":         {byKey(topic.FNV1a), crc, crc, "declared to be partitioned by fnv1a"},
		"a table behind SelectKey":         {selected, crc, crc, `co-partitioned with repartition topic "app-by-repartition"`},
		"a stream before SelectKey":        {selected, custom, murmur2, ""},
		"the right table of a foreign key": {foreign, crc, crc, `co-partitioned with repartition topic "app-f-subscription-repartition"`},
		"the left table of a foreign key":  {foreign, crc, murmur2, ""},
		"a repartitioned table":            {repartitioned, murmur2, crc, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, keys := keyedCluster(), numberedKeys("user-%d", 100)
				a := app(t, c, defined(t, tt.define))
				produceBy(c, tt.rows, "rows", keys...)
				runOut()
				produceBy(c, tt.in, "in", keys...)
				wantOutcome(t, c, a, tt.stop, len(keys))
			})
		})
	}
}

func TestTwoKindsOfProducersStopOnlyWhatKeepsRowsByKey(t *testing.T) {
	for name, tt := range map[string]struct {
		define func(*processor.Topology)
		stop   string
	}{
		"an aggregation": {countByKey(), wrongPartition},
		"a store of the program's own": {func(top *processor.Topology) {
			kstream.From(top, plain("in")).ProcessValues("p", func(*processor.Context[string, string], processor.Record[string, string]) error { return nil },
				processor.AddStore(top, state.KeyValue[string, string]("own")))
		}, wrongPartition},
		"a store per partition": {func(top *processor.Topology) {
			forward := func(pc *processor.Context[string, string], r processor.Record[string, string]) error {
				return pc.Forward(r)
			}
			kstream.From(top, plain("in")).ProcessValues("p", forward, processor.PerPartition(processor.AddStore(top, state.KeyValue[string, string]("own")))).To(plain("out"))
		}, ""},
		"a copy": {func(top *processor.Topology) { kstream.From(top, plain("in")).To(plain("out")) }, ""},
		"a repartition": {func(top *processor.Topology) {
			kstream.From(top, plain("in")).Repartition("r").GroupByKey().Count("n").To(topic.Of[string, int64]("out"))
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := keyedCluster()
				a := app(t, c, defined(t, tt.define))
				produceBy(c, crc, "in", tellingKey())
				runOut()
				produceBy(c, murmur2, "in", tellingKey())
				wantOutcome(t, c, a, tt.stop, 2)
			})
		})
	}
}

func TestThePartitionerIsRememberedWithoutItsRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := keyedCluster(), defined(t, countByKey())
		produceBy(c, crc, "in", tellingKey())
		first := app(t, c, p)
		wantOutcome(t, c, first, "", 1)
		if err := closeApp(first); err != nil {
			t.Fatal(err)
		}
		produceBy(c, murmur2, "in", tellingKey()) // for a task that has seen no key
		wantOutcome(t, c, app(t, c, p), "are partitioned by crc32", 0)
	})
}

func TestInstancesAgreeOnThePartitioner(t *testing.T) {
	key := tellingKey()
	for shift := range int32(3) { // one of these partitions is of the other instance
		synctest.Test(t, func(t *testing.T) {
			c, p := keyedCluster(), defined(t, countByKey())
			one, two := app(t, c, p, deadLetters), app(t, c, p, deadLetters)
			runOut()
			produceBy(c, crc, "in", key)
			runOut()
			c.Append("in", (crc.Partition([]byte(key), 4)+1+shift)%4, plan.Raw{Key: []byte(key), Value: []byte("v"), Timestamp: 1})
			wantOutcome(t, c, one, "", 1)
			if n := one.Progress().Misplaced + two.Progress().Misplaced; n != 1 {
				t.Errorf("%d sources have had misplaced records, want 1", n)
			}
		})
	}
}

func TestAMisplacedRecordMeetsThePolicyAlsoIfItComesFirst(t *testing.T) {
	for most, stray := range map[partitioning.Partitioner]partitioning.Partitioner{murmur2: crc, crc: murmur2} {
		synctest.Test(t, func(t *testing.T) {
			c := keyedCluster()
			produceBy(c, stray, "in", tellingKey())
			runOut()
			keys := slices.DeleteFunc(numberedKeys("user-%d", 100), func(key string) bool { // only the stray key tells the two apart at once
				return most.Partition([]byte(key), 4) != stray.Partition([]byte(tellingKey()), 4)
			})
			produceBy(c, most, "in", keys...)
			wantOutcome(t, c, app(t, c, defined(t, countByKey()), deadLetters), "", len(keys))
			if dead := c.Records(kafkaio.Partition{Topic: "dead"}); len(dead) != 1 || string(dead[0].Key) != tellingKey() {
				t.Errorf("among keys by %s the dead letters are %v, want the one by %s", most, dead, stray)
			}
		})
	}
}

func TestAPolicyDoesNotHideAnotherPartitioner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := keyedCluster()
		a := app(t, c, defined(t, countByKey()), deadLetters)
		produceBy(c, crc, "in", tellingKey())
		runOut()
		produceBy(c, murmur2, "in", numberedKeys("user-%d", 1000)...)
		wantOutcome(t, c, a, "too many for the policy", 0)
	})
}

func TestJSONKeysWithOtherSpacesMeetOrTheApplicationStops(t *testing.T) {
	type id struct{ N int }
	const tight, spaced = `{"N":%d}`, `{"N": %d}`
	for name, tt := range map[string]struct {
		in, rows    string
		repartition bool
		stop        string
	}{
		"on both sides":               {spaced, spaced, false, ""},
		"on one side":                 {tight, spaced, false, "format their keys differently"},
		"before a repartition topic":  {spaced, tight, true, ""},
		"against a repartition topic": {spaced, spaced, true, "the application formats this key as"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := keyedCluster()
				a := app(t, c, defined(t, func(top *processor.Topology) {
					keyed := func(name string) topic.Topic[id, string] { return topic.JSON[id, string](name).Values(serde.String) }
					in := kstream.From(top, keyed("in"))
					if tt.repartition {
						in = in.Repartition("r")
					}
					in.JoinTable(ktable.From(top, "rows", keyed("rows")), func(a, _ string) string { return a }).To(keyed("out"))
				}))
				produceBy(c, murmur2, "rows", numberedKeys(tt.rows, 100)...)
				runOut()
				produceBy(c, murmur2, "in", numberedKeys(tt.in, 100)...)
				wantOutcome(t, c, a, tt.stop, 100)
			})
		})
	}
}

type hourKey = window.Key[string]

func anHour(key, _ string) hourKey { return hourKey{Key: key, End: time.Hour.Milliseconds()} }

func hoursOf(top *processor.Topology, name string) *ktable.KTable[hourKey, int64] {
	return kstream.From(top, plain(name)).GroupByKey().Windowed(window.Tumbling(time.Hour)).Count(name + "-hours")
}

func TestTopicsOfWindowsMeetOrTheApplicationDoesNotStart(t *testing.T) {
	one, sum := func(string) int64 { return 1 }, func(a, b int64) int64 { return a + b }
	structs := func(name string) topic.Topic[hourKey, int64] { return topic.Of[hourKey, int64](name) }
	windowed := func(name string) topic.Topic[hourKey, int64] { return topic.Windowed[string, int64](name, time.Hour) }
	for name, tt := range map[string]struct {
		of     func(string) topic.Topic[hourKey, int64]
		writes bool
		stop   string
	}{
		"structs that two kinds of operators write": {structs, true, "only some of their writers hash the window"},
		"structs that others write":                 {structs, false, "does not tell key and window apart"},
		"windowed topics":                           {windowed, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := keyedCluster()
				c.Create("a", 4, nil)
				c.Create("b", 4, nil)
				a := app(t, c, defined(t, func(top *processor.Topology) {
					if tt.writes {
						hoursOf(top, "rows").To(tt.of("a"))
						kstream.From(top, plain("in")).SelectKey(anHour).MapValues(one).To(tt.of("b"))
					}
					ktable.FromWith(top, "a", tt.of("a"), ktable.NoExpiry()).Join(ktable.FromWith(top, "b", tt.of("b"), ktable.NoExpiry()), sum).To(tt.of("out"))
				}))
				for _, key := range numberedKeys("user-%d", 100) {
					for _, name := range []string{"in", "rows"} {
						c.Append(name, kafkaio.AnyPartition, plan.Raw{Key: []byte(key), Value: []byte("v"), Timestamp: 1})
					}
				}
				wantOutcome(t, c, a, tt.stop, 100)
			})
		})
	}
}
