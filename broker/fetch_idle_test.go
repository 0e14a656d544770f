// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/kafka/acl"
)

const idleParts = 24

// idleSession creates the topic t, and returns a session of c's in which all its partitions are idle.
func idleSession(t *testing.T, b *broker.Broker, c *client) *fetcher {
	f := &fetcher{client: c, version: 13, topic: mustCreate(dial(t, b), "t", idleParts), maxBytes: 1 << 20, minBytes: 1}
	at := map[int32]int64{}
	for p := range int32(idleParts) {
		at[p] = 0
	}
	f.ask(at)
	f.ask(nil)
	for p := range at {
		if n := b.IdleIn("t", p); n != 1 {
			t.Fatalf("partition %d is idle in %d sessions", p, n)
		}
	}
	return f
}

// await sends a fetch that waits, and returns where its answer will be.
func (f *fetcher) await() chan *kmsg.FetchResponse {
	answer := make(chan *kmsg.FetchResponse, 1)
	f.wait = time.Minute
	go func() { answer <- f.ask(nil) }()
	synctest.Wait()
	return answer
}

// toldBy is told for an answer that has come without time passing, and else nil.
func toldBy(t *testing.T, answer chan *kmsg.FetchResponse) []string {
	if synctest.Wait(); len(answer) == 0 {
		return nil
	}
	return told(t, <-answer)
}

func TestASessionWithIdlePartitionsReturnsAllThatIsUnread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, rnd := open(t, broker.Config{}), rand.New(rand.NewPCG(1, 2))
		f := idleSession(t, b, dial(t, b))
		var offsets, ends [idleParts]int64 // offset -1: forgotten
		at := map[int32]int64{}
		for step := range 2000 {
			var drop []int32
			switch p, n := rnd.Int32N(idleParts), rnd.IntN(20); {
			case n < 12:
				put(f.client, p, "v")
				ends[p]++
			case n < 18:
				at[p] = max(0, ends[p]-rnd.Int64N(3))
				offsets[p] = at[p]
			case n < 19:
				drop, offsets[p] = []int32{p}, -1
			default:
				time.Sleep(time.Second)
			}
			got := slices.DeleteFunc(told(t, f.ask(at, drop...)), func(s string) bool { return strings.HasSuffix(s, ": 0 records, code 0") })
			clear(at)
			var want []string
			for p, offset := range offsets {
				if offset >= 0 && offset < ends[p] {
					want = append(want, fmt.Sprintf("%d: %d records, code 0", p, ends[p]-offset))
					at[int32(p)], offsets[p] = ends[p], ends[p]
				}
			}
			slices.Sort(got)
			if slices.Sort(want); !slices.Equal(got, want) {
				t.Fatalf("step %d: fetched %q, want %q", step, got, want)
			}
		}
	})
}

func TestIdlePartitionsEndAWaitWhenTheyHaveEnough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, broker.Config{})
		c, f := dial(t, b), idleSession(t, b, dial(t, b))
		put(c, 3, strings.Repeat("read before", 100))
		f.ask(map[int32]int64{3: 1})
		f.ask(nil)
		f.minBytes = int32(3 * len(batch("v")))
		answer := f.await()
		for _, p := range []int32{3, 7, 3} {
			if got := toldBy(t, answer); got != nil {
				t.Fatalf("answered early with %q", got)
			}
			put(c, p, "v")
		}
		if got, want := toldBy(t, answer), []string{"3: 2 records, code 0", "7: 1 records, code 0"}; !slices.Equal(got, want) {
			t.Errorf("fetched %q, want %q", got, want)
		}
		if n := b.Waiters("t", 3); n != 0 {
			t.Errorf("%d waiters are left", n)
		}
	})
}

func TestIdlePartitionsTellOfDeletions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, broker.Config{})
		c, f := dial(t, b), idleSession(t, b, dial(t, b))
		put(c, 2, "v")
		f.ask(map[int32]int64{2: 1})
		f.ask(nil)
		do[kmsg.Response](c, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 2, Offset: 1}}},
		}})
		if got := told(t, f.ask(nil)); !slices.Equal(got, []string{"2: 0 records, code 0"}) {
			t.Errorf("after records were deleted: %q", got)
		}
		f.ask(nil)
		answer := f.await()
		do[kmsg.Response](c, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"t"}})
		if got := toldBy(t, answer); len(got) == 0 || strings.HasSuffix(got[0], "code 0") {
			t.Errorf("after the topic was deleted: %q", got)
		}
	})
}

func TestIdlePartitionsDoNotOutlastARight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, broker.Config{ACLs: true})
		admin := dial(t, b)
		createACLs(admin, allowing("shop", acl.Read, acl.Topic("t")))
		f := idleSession(t, b, dialUser(t, b, "shop"))
		answer := f.await()
		deleteACLsOn(admin, "t")
		put(admin, 5, "secret")
		if got := toldBy(t, answer); !slices.Equal(got, []string{"5: 0 records, code 29"}) {
			t.Errorf("fetched %q", got)
		}
		time.Sleep(5 * time.Second)
		if got := told(t, f.ask(nil)); strings.Count(fmt.Sprint(got), "code 29") != idleParts {
			t.Errorf("later fetched %q, want all refused", got)
		}
	})
}

func TestAnOvertakenFetchLeavesThePartitionsToTheLaterOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, broker.Config{})
		c, early := dial(t, b), idleSession(t, b, dial(t, b))
		late := *early
		late.client, late.epoch, early.wait = dial(t, b), early.epoch+1, time.Second
		go early.ask(map[int32]int64{1: 0})
		synctest.Wait()
		answer := late.await()
		time.Sleep(2 * time.Second)
		put(c, 1, "v")
		if got := toldBy(t, answer); !slices.Equal(got, []string{"1: 1 records, code 0"}) {
			t.Errorf("fetched %q", got)
		}
	})
}

func TestPartitionsLetGoOfASessionThatForgetsThemOrEnds(t *testing.T) {
	b := open(t, broker.Config{})
	f := idleSession(t, b, dial(t, b))
	if f.ask(nil, 0); b.IdleIn("t", 0) != 0 {
		t.Error("a forgotten partition keeps the session")
	}
	f.epoch = -1
	if f.ask(nil); b.IdleIn("t", 1) != 0 {
		t.Error("a partition keeps a session that has ended")
	}
}

func TestAPartitionThatALimitHasLeftOutIsNotIdle(t *testing.T) {
	b := open(t, broker.Config{})
	f := idleSession(t, b, dial(t, b))
	for p := range int32(4) {
		put(f.client, p, "v")
	}
	f.maxBytes = 1
	var at map[int32]int64
	for p := range int32(4) {
		if got := told(t, f.ask(at)); !slices.Contains(got, fmt.Sprintf("%d: 1 records, code 0", p)) {
			t.Fatalf("fetched %q, want the record of partition %d", got, p)
		}
		at = map[int32]int64{p: 1}
	}
}
