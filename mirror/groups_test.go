// SPDX-License-Identifier: Apache-2.0

package mirror_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/mirror"
)

func TestGroupsGoOnAtTheirNextRecordInACompactedTopic(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		west.create("prices", 1, "cleanup.policy", "compact", "segment.ms", "1000", "min.cleanable.dirty.ratio", "0")
		var batch []*kgo.Record
		for i, key := range "abacadae" {
			batch = append(batch, &kgo.Record{Topic: "prices", Key: []byte{byte(key)}, Value: fmt.Appendf(nil, "%c%d", key, i)})
		}
		west.produce(batch...)
		pass(time.Minute)
		west.write("prices", "f")
		kept := []string{"b1", "c3", "d5", "a6", "e7", "f"}
		west.awaitValues("prices", kept...)
		for offset := range int64(10) {
			west.commit(fmt.Sprint("g", offset), "prices", 0, offset)
		}
		start(t, flow(west, east))
		east.awaitValues("west.prices", kept...)
		for offset := range 10 {
			group := fmt.Sprint("g", offset)
			east.awaitUnread(group, "west.prices", west.unread(group, "prices", 0)...)
		}
	}, func(c *broker.Config) { c.CleanerBackoff, c.RetentionCheckInterval = time.Second, time.Second })
}

func TestAGroupFailsOverAndBack(t *testing.T) {
	for _, identity := range []bool{false, true} {
		twoSites(t, func(t *testing.T, west, east *site) {
			f, name := flow(west, east), map[bool]string{false: "west.orders", true: "orders"}[identity]
			f.IdentityNames = identity
			start(t, both(f)...)
			west.create("orders", 1)
			for _, value := range []string{"a", "b", "c", "d"} {
				west.write("orders", value)
				pass(7 * time.Second) // the markers of commits lie between the copies
			}
			west.commit("billing", "orders", 0, 1)
			east.awaitUnread("billing", name, "b", "c", "d")

			east.commit("billing", name, 0, east.offsetOf(name, "c")+1)
			west.awaitUnread("billing", "orders", "d")

			pass(time.Minute)
			west.commit("billing", "orders", 0, 4)
			east.awaitUnread("billing", name)

			pass(time.Minute)
			west.commit("billing", "orders", 0, 0) // a replay, which the offset on east must not undo
			east.awaitUnread("billing", name, "a", "b", "c", "d")
			pass(time.Minute)
			west.awaitUnread("billing", "orders", "a", "b", "c", "d")
		})
	}
}

func TestAGroupPassesNoUnreadRecordOfEitherSiteUnderIdentityNames(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		for _, s := range []*site{west, east} {
			s.create("orders", 1)
			s.write("orders", s.Alias+"1", s.Alias+"2")
		}
		f := flow(west, east)
		f.IdentityNames = true
		start(t, both(f)...)
		west.awaitValues("orders", "west1", "west2", "east1", "east2")
		east.awaitValues("orders", "east1", "east2", "west1", "west2")
		for next, unread := range map[string][]string{"west2": {"east1", "east2", "west1", "west2"}, "east2": {"east2", "west1", "west2"}} {
			west.commit("before-"+next, "orders", 0, west.offsetOf("orders", next))
			east.awaitUnread("before-"+next, "orders", unread...)
		}
		west.commit("done", "orders", 0, west.offsetOf("orders", "east2")+1)
		east.awaitUnread("done", "orders")
	})
}

func TestGroupsThatWorkOnTheTargetAreLeftAlone(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		west.create("orders", 1)
		west.write("orders", "a", "b", "c")
		p := start(t, flow(west, east))
		east.awaitValues("west.orders", "a", "b", "c")
		member := east.connect(kgo.ConsumerGroup("working"), kgo.ConsumeTopics("west.orders"), kgo.DisableAutoCommit())
		member.PollFetches(t.Context())
		east.commit("ahead", "west.orders", 0, 2)
		for _, group := range []string{"working", "ahead", "idle", "console-consumer-1"} {
			west.commit(group, "orders", 0, 1)
		}
		east.awaitUnread("idle", "west.orders", "b", "c")
		pass(time.Minute)
		east.awaitUnread("working", "west.orders", "no offset")
		east.awaitUnread("console-consumer-1", "west.orders", "no offset")
		east.awaitUnread("ahead", "west.orders", "c")
		member.Close()
		east.awaitUnread("working", "west.orders", "b", "c")

		p.stop()
		west.commit("unsynced", "orders", 0, 1)
		checkpoints := len(east.read("west.checkpoints.internal", 0))
		start(t, mirror.Flow{Source: west.Cluster, Target: east.Cluster})
		await(t, "checkpoints", checkpoints+1, func() int { return len(east.read("west.checkpoints.internal", 0)) })
		east.awaitUnread("unsynced", "west.orders", "no offset")
	})
}
