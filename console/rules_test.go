// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/console/internal/application"
	"github.com/millrace/millrace/internal/dsl/rulereport"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func ruled() *processor.Topology {
	top := processor.NewTopology("ruled")
	rules := cep.Rules[string]{Topic: "rules", Conditions: cep.Conditions[string]{"a": cep.If(func(v string) bool { return v[0] == 'a' })}}
	cep.DetectFrom(kstream.From(top, topic.Of[string, string]("in")).GroupByKey(), "found", rules, cep.Match[string].Pattern, cep.Lateness(0)).
		Foreach(func(processor.Record[string, string]) {})
	return top
}

func TestRulesAreReportedForAllInstances(t *testing.T) {
	client, c, other, server := startPair(t, ruled)
	produce := func(records ...*kgo.Record) {
		t.Helper()
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var all application.Rules
	await := func(what, name string, is func(rulereport.Rule) bool) rulereport.Rule {
		t.Helper()
		testkit.Until(t, what, func() bool {
			all, _ = served[application.Rules](t, c, "/api/rules?rule="+name)
			return len(all.Detections) == 1 && len(all.Detections[0].Rules) == 1 && is(all.Detections[0].Rules[0])
		})
		return all.Detections[0].Rules[0]
	}
	produce(&kgo.Record{Topic: "rules", Key: []byte("a&b"), Value: []byte(`{"pattern":"a within 1m"}`), Timestamp: time.UnixMilli(1)},
		&kgo.Record{Topic: "rules", Key: []byte("bad"), Value: []byte(`{"pattern":"b within 1m"}`)})
	bad := await("both instances have read the rules", "bad", func(r rulereport.Rule) bool { return r.Read == 2 })
	if bad.State != "rejected" || !strings.Contains(bad.Rejected.Reason, `no condition "b"`) {
		t.Errorf("the bad rule is %s: %+v", bad.State, bad.Rejected)
	}
	for n := range int32(12) {
		key := fmt.Append(nil, "k", n)
		partition := int32(kgo.StickyKeyPartitioner(nil).ForTopic("in").Partition(&kgo.Record{Key: key}, 4))
		produce(&kgo.Record{Key: key, Partition: partition, Value: []byte("a"), Timestamp: time.UnixMilli(int64(10 + n))},
			&kgo.Record{Key: key, Partition: partition, Value: []byte{}, Timestamp: time.UnixMilli(int64(10 + n))})
	}
	r := await("all matches and failures are counted", "a%26b", func(r rulereport.Rule) bool { return r.Matches == 12 && r.Failures >= 12 })
	if len(r.Recent) != 10 || string(r.Recent[0].Key) != `"k11"` || string(r.Recent[9].Key) != `"k2"` || len(r.History) != 1 || r.State != "active" {
		t.Errorf("the rule is %+v, want it active with one version, and the matches of k11 to k2", r)
	}

	server.Close()
	if r := await("the other instance is silent", "a%26b", func(r rulereport.Rule) bool { return r.Read == 1 }); r.Matches >= 12 || len(all.Silent) != 1 {
		t.Errorf("%d matches and the silent instances %v, want only this instance's matches", r.Matches, all.Silent)
	}
	_ = other.Close(context.Background()) // only the response matters
	w := httptest.NewRecorder()
	server.Config.Handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/api/instance/rules", nil))
	if w.Code != http.StatusServiceUnavailable {
		t.Errorf("a closed instance responds with %d %s, want 503", w.Code, w.Body)
	}
}
