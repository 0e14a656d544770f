// SPDX-License-Identifier: Apache-2.0

package runlog_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/engine/runlog"
	"github.com/millrace/millrace/internal/plan"
)

func open(t *testing.T, c *kafkaiotest.Cluster) *runlog.Log {
	t.Helper()
	conn, err := c.Connect(kafkaio.Config{Group: "app"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	l, err := runlog.Open(t.Context(), conn, "app", -1)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestOfProposalsForTheSameStateOnlyTheFirstCounts(t *testing.T) {
	c := kafkaiotest.New("cluster")
	for id := range int64(20) { // none of these instances has read the topic
		if run, err := open(t, c).Propose(t.Context(), &ending.Run{ID: id + 1}); err != nil || run.ID != 1 {
			t.Fatalf("proposal %d gives %+v, %v, want the first run", id+1, run, err)
		}
	}
	l := open(t, c)
	if _, err := l.Latest(t.Context()); err != nil {
		t.Fatal(err)
	}
	if run, err := l.Propose(t.Context(), &ending.Run{ID: 99}); err != nil || run.ID != 99 {
		t.Errorf("a proposal after reading gives %+v, %v, want run 99", run, err)
	}
}

func TestStoredRecords(t *testing.T) {
	const version1 = `{"version":1,"offset":0,"run":{"id":7,"goal":{"time":5,"finish":true},"ends":{"in":[3,4]},"step":2,"done":true}}`
	for value, wantErr := range map[string]string{version1: "", `{"version":2}`: "a later release", "text": "damaged"} {
		c := kafkaiotest.New("cluster")
		l := open(t, c)
		c.Append(ending.Topic("app"), 0, plan.Raw{Value: []byte(value)})
		got, err := l.Latest(t.Context())
		if wantErr != "" {
			if err == nil || !strings.Contains(err.Error(), wantErr) {
				t.Errorf("%s: %v, want an error with %q", value, err, wantErr)
			}
			continue
		}
		want := &ending.Run{ID: 7, Goal: ending.Goal{Time: 5, Finish: true}, Ends: map[string][]int64{"in": {3, 4}}, Step: ending.Finishing, Done: true}
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v (-want +got):\n%s", value, err, diff)
		}
	}
}
