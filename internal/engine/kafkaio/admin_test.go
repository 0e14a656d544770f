// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
)

// A compacted topic keeps its records until its policy lets them be deleted as well.
func TestRecordsOfACompactedTopicAreDeletedOnceItsPolicySaysSo(t *testing.T) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		topic := cfg.Group + "-compacted"
		p := kafkaio.Partition{Topic: topic}
		k := open(t, cfg)
		create(t, k, topic, 1, map[string]string{"cleanup.policy": "compact"})
		l, d := k.Producer(), kafkaio.NewDest(topic, 0)
		for range 10 {
			if err := l.Append(d, []byte("k"), []byte("v"), 1, nil); err != nil { // of 1970
				t.Fatal(err)
			}
		}
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		ctx := within(t, testkit.Patience)
		if err := k.DeleteRecords(ctx, map[kafkaio.Partition]int64{p: 5}); err == nil {
			t.Error("records of a topic that is only compacted are deleted")
		}
		if err := k.SetTopicConfigs(ctx, topic, map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "-1"}); err != nil {
			t.Fatal(err)
		}
		again := time.NewTicker(10 * time.Millisecond)
		defer again.Stop()
		for {
			err := k.DeleteRecords(ctx, map[kafkaio.Partition]int64{p: 5})
			if err == nil {
				break
			}
			if !errors.Is(err, kerr.PolicyViolation) { // which the leader learns a moment later
				t.Fatal(err)
			}
			<-again.C
		}
		if got, err := k.Ranges(ctx, []kafkaio.Partition{p}); err != nil || got[p] != (kafkaio.Range{Start: 5, End: 10}) {
			t.Errorf("the log has %v (%v), want 5 to 10", got[p], err)
		}
	})
}

func TestAskingTheControllerForTopicsCreatesNone(t *testing.T) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		there, absent := cfg.Group+"-there", cfg.Group+"-absent"
		k := open(t, cfg)
		create(t, k, there, 1, nil)
		for range 2 {
			if got, err := k.Uncreated(within(t, testkit.Patience), []string{there, absent}); err != nil || !slices.Equal(got, []string{absent}) {
				t.Errorf("the controller lacks %q (%v), want %q", got, err, absent)
			}
		}
	})
}
