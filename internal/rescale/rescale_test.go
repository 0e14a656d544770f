// SPDX-License-Identifier: Apache-2.0

package rescale_test

import (
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/rescale"
	"github.com/millrace/millrace/internal/testkit/brokerproxy"
	"github.com/millrace/millrace/state/pebble"
)

// begun returns a shop that has processed the first half of its input. A window has closed in some partitions only.
func begun(t *testing.T, way kafkaio.Config, partitions int32) *shop {
	s := newShop(t, way, partitions)
	s.send(241)
	s.must(s.run())
	return s
}

func TestResultsAreThoseOfARunWithoutTheChange(t *testing.T) {
	for name, cluster := range map[string]func(*testing.T) kafkaio.Config{"bundled": bundled, "Apache Kafka": kafka} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t, cluster(t), 3)
			s.stores = pebble.At(t.TempDir())
			defer s.stores.Close()
			s.send(300)
			s.must(s.run())
			s.send(60)
			s.stopAt(s.options(24), at("creating the new topics"))
			wantError(t, s.run(), "a rescale of the application is not finished")
			s.rescale(s.options(0))
			for name, n := range s.partitions() {
				if n != 24 || strings.Contains(name, "rescale") {
					t.Errorf("topic %s is there with %d partitions", name, n)
				}
			}
			s.send(121)
			s.must(s.run())

			s.send(30)
			fewer := s.options(2)
			fewer.RewriteInputs = true
			s.rescale(fewer)
			s.send(100)
			s.check()
		})
	}
}

func TestSlicesOfSlidingWindowsMoveWithTheirKeys(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t), 2)
	s.sliding = true
	s.send(1500)
	s.must(s.run())
	s.rescale(s.options(4))
	s.send(100)
	s.check()
}

func TestARescaleGoesOnAfterAStopAtEachStep(t *testing.T) {
	for _, c := range []struct {
		from, to int32
		noIDs    bool
	}{{3, 4, false}, {4, 2, false}, {4, 2, true}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			way := bundled(t)
			if c.noIDs {
				way.Dialer = brokerproxy.Redpanda().Wrap(way.Dialer)
			}
			s := begun(t, way, c.from)
			s.send(300) // more than a window
			o := s.options(c.to)
			o.RewriteInputs = c.to < c.from
			seen := map[string]bool{}
			for !s.stopAt(o, func(step string) bool { defer func() { seen[step] = true }(); return !seen[step] }) {
			}
			if len(seen) < 20 {
				t.Errorf("stopped at %d steps only", len(seen))
			}
			s.send(200)
			s.check()
		})
	}
}

func TestLateRecordsAndDuplicatesAreStillKnown(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t), 3)
	s.send(300)
	s.must(s.run())
	s.rescale(s.options(24))
	s.produce(s.record("orders", customer(299), 299, 0), s.record("orders", "late", 1, 0), s.record("orders", "late", 2, time.Hour.Milliseconds()))
	got := s.finish()
	if orders := got[fmt.Sprintln("order", customer(299))]; len(slices.Compact(slices.Clone(orders))) != len(orders) {
		t.Errorf("a duplicate has passed: %v", orders)
	}
	if now := got["stream time\n"][0]; now < time.Minute.Milliseconds() {
		t.Errorf("stream time has gone back to %d", now)
	}
	if counts := got[fmt.Sprintln("minute", "late", 0)]; counts != nil {
		t.Errorf("a window that had closed has counted %v", counts)
	}
}

func TestRescalesFollowEachOtherWithoutAStart(t *testing.T) {
	t.Parallel()
	s := begun(t, bundled(t), 2)
	for _, n := range []int32{4, 7, 3} {
		s.send(50)
		o := s.options(n)
		o.RewriteInputs = n == 3
		s.rescale(o)
	}
	s.check()
	configs, err := s.admin.DescribeTopicConfigs(s.ctx, s.topic("orders"))
	s.must(err)
	own := map[string]string{}
	for _, c := range configs[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			own[c.Key] = c.MaybeValue()
		}
	}
	if want := map[string]string{"retention.ms": "999999999"}; !maps.Equal(own, want) {
		t.Errorf("the input that was written again has the configs %v, want %v", own, want)
	}
}

func TestInputsThatHaveGrownAlreadyAreFollowed(t *testing.T) {
	t.Parallel()
	s := begun(t, bundled(t), 3)
	s.send(50)
	_, err := s.admin.UpdatePartitions(s.ctx, 6, s.topic("orders"), s.topic("payments"))
	s.must(err)
	s.send(50)
	wantError(t, s.run(), "millrace app rescale APPLICATION --partitions 6")
	s.rescale(s.options(6))
	s.check()
}

func TestAnInputThatHasGrownIsSortedBeforeItIsReadAgain(t *testing.T) {
	t.Parallel()
	s := begun(t, bundled(t), 3)
	s.send(50)
	o := s.options(6)
	s.rescale(o)
	s.send(50)
	s.must(s.run())
	start := map[kafkaio.Partition]int64{{Topic: s.topic("orders")}: 0}
	wantError(t, rescale.CheckRewind(s.ctx, s.way, start), "--partitions 6 --rewrite-inputs")
	o.RewriteInputs = true
	s.rescale(o)
	s.must(rescale.CheckRewind(s.ctx, s.way, start))
	s.produce(s.record("orders", customer(340), 340, 340*250)) // a duplicate, whose offset may be lower than that of its mark
	s.check()
}

func hashing(h kgo.PartitionerHasher) []kgo.Opt {
	return []kgo.Opt{kgo.RecordPartitioner(kgo.StickyKeyPartitioner(h))}
}

var overThree = hashing(func(key []byte, _ int) int { return int(kafkaio.PartitionFor(key, 3)) })

func TestProducersNeedNotStop(t *testing.T) {
	t.Parallel()
	s := begun(t, bundled(t), 3)
	s.client = overThree
	o, waited := s.options(6), false
	o.Progress = func(step string) {
		if !waited {
			s.send(10)
		}
		waited = waited || strings.Contains(step, "--settle")
	}
	s.rescale(o)
	s.client = nil
	s.check()
}

func TestAProducerThatHasNotNoticedIsFoundAtTheStart(t *testing.T) {
	t.Parallel()
	s := begun(t, bundled(t), 3)
	s.send(20)
	s.rescale(s.options(6))
	s.client = overThree
	s.send(50)
	s.client = nil
	wantError(t, s.run(), "a producer has not noticed the rescale")
	s.rescale(s.options(6))
	if again := s.rescale(s.options(6)); len(again.Topics) > 0 {
		t.Errorf("a further rescale has moved %v", again.Topics)
	}
	s.check()
}

func TestOtherPartitionersMustBeNamed(t *testing.T) {
	for by, hasher := range map[partitioning.Partitioner]kgo.PartitionerHasher{
		partitioning.CRC32: func(key []byte, n int) int { return int(crc32.ChecksumIEEE(key) % uint32(n)) },
		partitioning.FNV1a: kgo.SaramaCompatHasher(func(key []byte) uint32 { h := fnv.New32a(); h.Write(key); return h.Sum32() }),
	} {
		t.Run(string(by), func(t *testing.T) {
			t.Parallel()
			s := newShop(t, bundled(t), 3)
			s.client = hashing(hasher)
			s.send(300)
			s.must(s.run())
			o := s.options(6)
			s.refused(o, "name their --partitioner")
			o.Partitioner = by
			s.rescale(o)
			s.send(100)
			s.check()
		})
	}
}

// refused expects an error, and that the topics are as before.
func (s *shop) refused(o rescale.Options, text string) {
	s.t.Helper()
	before := s.partitions()
	_, err := rescale.Run(s.ctx, o)
	wantError(s.t, err, text)
	if diff := cmp.Diff(before, s.partitions()); diff != "" {
		s.t.Errorf("topics before (-) and after (+):\n%s", diff)
	}
}

func TestRefusalsAndCancellingChangeNothing(t *testing.T) {
	t.Parallel()
	s := begun(t, bundled(t), 3)
	before := s.partitions()
	s.refused(s.options(0), "no rescale")
	fewer := s.options(2)
	s.refused(fewer, "--rewrite-inputs")
	fewer.RewriteInputs, fewer.Progress = true, func(string) { s.send(1) }
	s.refused(fewer, "stop its producers")
	var audit kadm.Offsets
	audit.AddOffset(s.topic("orders"), 0, 1, -1)
	s.must(s.admin.CommitAllOffsets(s.ctx, "audit", audit))
	s.refused(fewer, `group "audit" reads`)

	dry := s.options(6)
	dry.DryRun = true
	if r := s.rescale(dry); r.Executed || !strings.Contains(fmt.Sprint(r.Notes), "audit") || r.Topics[len(r.Topics)-1].Records == 0 {
		t.Errorf("dry run: %+v", r)
	}
	s.stopAt(s.options(6), at("checking"))
	s.refused(s.options(9), "to 6 partitions by murmur2 is not finished")
	s.must(rescale.Cancel(s.ctx, s.options(0)))
	if diff := cmp.Diff(before, s.partitions()); diff != "" {
		t.Errorf("topics before (-) and after (+):\n%s", diff)
	}
	s.check()
}

func TestStoresWithOtherKeysAreRefused(t *testing.T) {
	t.Parallel()
	for partitions, text := range map[int32]string{1: "--keyed-by-record", 3: `store "lists" has the row "all`} {
		s := newShop(t, bundled(t), partitions)
		s.ownKey = "all"
		s.send(30)
		s.must(s.run())
		s.refused(s.options(6), text)
	}
}

func TestRecordsThatComeDuringAStopAreNotDeleted(t *testing.T) {
	t.Parallel()
	s := begun(t, bundled(t), 4)
	o := s.options(2)
	o.RewriteInputs = true
	s.stopAt(o, at("deleting the old topics"))
	wantError(t, rescale.Cancel(s.ctx, o), "being replaced already")
	s.send(30)
	s.stopAt(o, at("filling payments"))
	s.produce(s.record("payments", "too early", 0, 0))
	s.refused(o, "a producer has written")
	_, err := s.admin.DeleteTopic(s.ctx, s.topic("payments"))
	s.must(err)
	s.rescale(o)
	s.check()
}

func TestASecondRunEndsTheFirst(t *testing.T) {
	t.Parallel()
	s := begun(t, bundled(t), 2)
	first := s.options(4)
	first.Progress = func(step string) {
		if at("deleting the old topics")(step) {
			s.rescale(s.options(4))
		}
	}
	_, err := rescale.Run(s.ctx, first)
	wantError(t, err, "has taken the rescale over")
	s.check()
}
