// SPDX-License-Identifier: Apache-2.0

package topodiff_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

// rejects runs a program whose start must fail for a store.
func (s *site) rejects(p program, says string) {
	s.Helper()
	_, err := s.run(p)
	if _, ok := errors.AsType[*processor.StoreChangedError](err); !ok || !strings.Contains(err.Error(), says) {
		s.Fatalf("it ended with %v, want %q", err, says)
	}
}

func TestAFieldIsGivenUpByOneStartWithRebuildStore(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.send("in", "k a 1")
	must(s.run(withField()))
	s.dir = t.TempDir()
	s.rejects(renamed(in), "serde.Upgrade") // a version that never runs does not make the fields unknown
	s.rejects(first(), "field M of msgpack(topodiff_test.total) is dropped")
	for _, s.cfg.OnStoreChange = range []processor.OnStoreChange{processor.RebuildStore, processor.RefuseStore} {
		s.send("in", "k a 2")
		must(s.run(first()))
	}
	if got := strings.Join(s.news("out"), " "); got != "{1 1} {2} {3}" {
		t.Errorf("results are %q", got)
	}
}

func TestAStoreWithoutAListOfFieldsGetsOne(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.send("in", "k a 1")
	must(s.run(first()))
	must(s.admin.DeleteTopic(t.Context(), plan.LayoutTopic("app")))
	must(s.run(first()))
	s.rejects(withTag(), "field N of msgpack(topodiff_test.total) is dropped")
}

type timeKey struct{ At time.Time }

func byTime(keys serde.Serde[timeKey]) program {
	return func(t *processor.Topology) {
		kstream.From(t, topic.JSON[timeKey, string]("in").Keys(keys).Values(serde.String)).GroupByKey().Reduce("s", tally).To(shown[timeKey, string](""))
	}
}

func TestStoredJSONKeysWithTimesAreFoundOrRejected(t *testing.T) {
	const utc, tokyo = `{"At":"2027-01-04T16:00:00Z"}`, `{"At":"2027-01-05T01:00:00+09:00"}`
	withZones, inUTC := byTime(serde.JSON[timeKey]()), byTime(must(serde.JSONKey[timeKey]())) // commit 30fd65b2 wrote the former
	t.Run("in UTC", func(t *testing.T) {
		t.Parallel()
		s := newSite(t)
		s.send("in", utc+" a 1")
		must(s.run(withZones))
		s.send("in", tokyo+" b 2")
		must(s.run(inUTC))
		if got := strings.Join(s.news("out"), " "); got != "a ab" {
			t.Errorf("results are %q", got)
		}
	})
	t.Run("with a zone", func(t *testing.T) {
		t.Parallel()
		s := newSite(t)
		s.send("in", tokyo+" a 1")
		must(s.run(withZones))
		s.send("in", tokyo+" b 2")
		s.rejects(inUTC, "serde.JSON[K]()")
		must(s.run(withZones))
		if got := strings.Join(s.news("out"), " "); got != "a ab" {
			t.Errorf("results are %q", got)
		}
	})
}
