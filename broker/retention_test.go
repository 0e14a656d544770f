// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/seglog"
)

func TestAnOldRecordStaysForItsRetentionUnderTheNextLeaderToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3)
		s.tune = func(_ int32, cfg *broker.Config) { cfg.RetentionCheckInterval = time.Second }
		s.start(all3...)
		s.create("t", map[string]string{"retention.ms": "30000"}, all3)
		old := seglog.BuildBatch([]seglog.Record{{Timestamp: 1, Value: []byte("old")}})
		s.must(kerr.ErrorForCode(produce(s.at(1), -1, "t", 0, old).ErrorCode))
		time.Sleep(10 * time.Second)
		s.stop(1)
		s.awaitState(2, "t", "leader 2 of [1 2 3], isr [2 3]")
		time.Sleep(10 * time.Second)
		c := s.at(2)
		if got := readAll(c, "t"); !slices.Equal(got, []string{"old"}) {
			t.Fatalf("within its retention: %q", got)
		}
		await(t, kerr.OffsetOutOfRange.Code, func() int16 { return fetch(c, "t", 0).ErrorCode })
	})
}

func TestAClientThatAsksLearnsThatRetentionCountsFromArrival(t *testing.T) {
	const name = "retention.from.arrival"
	c := dial(t, open(t, broker.Config{}))
	mustCreate(c, "t", 1)
	if got := described(c, ofTopic, "t", name); len(got) != 1 || !strings.HasPrefix(got[0], name+"=true") {
		t.Errorf("by name: %q", got)
	}
	if got := strings.Join(described(c, ofTopic, "t"), " "); strings.Contains(got, name) {
		t.Errorf("it is listed among all: %s", got)
	}
}
