// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

func TestThePageOfRulesShowsStatesReasonsAndMatches(t *testing.T) {
	top := processor.NewTopology("shop")
	rules := cep.Rules[order]{Topic: "rules", Language: func(item string) (cep.Condition[order], error) {
		return cep.If(func(o order) bool { return o.Item == item && 1/o.Cents == 0 }), nil
	}}
	cep.DetectFrom(kstream.From(top, orders).GroupByKey(), "baskets", rules, cep.Match[order].Pattern, cep.Lateness(0)).
		Foreach(func(processor.Record[string, string]) {})
	s, b := openWith(t, top, ""), openBrowser(t)
	b.show(s.ConsoleURL()+"#/rules", pageSays("no rule yet"), 1280, "no-rules")
	for _, r := range [][2]string{
		{markup, fmt.Sprintf(`{"pattern":"x within 1m","conditions":{"x":%q},"description":%q}`, markup, markup)},
		{markup, fmt.Sprintf(`{"pattern":%q}`, markup)},
		{"pots", `{"pattern":"pot{2} within 1m","conditions":{"pot":"pot"}}`},
		{"pots", `{"from":"2100-01-01T00:00:00Z","off":true}`},
		{"later", `{"from":"2100-01-01T00:00:00Z","pattern":"_ within 1m"}`},
		{"wrong", `{"pattern":"tea -> mug"}`},
	} {
		record := &kgo.Record{Topic: "rules", Key: []byte(r[0]), Value: []byte(r[1]), Timestamp: time.Now().Add(-time.Second)}
		if err := s.client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for _, width := range []int64{390, 1280} {
		b.show(s.ConsoleURL()+"#/rules", columnOf("State")+` == "active; scheduled; active; rejected" && `+pageSays(`no condition "tea"`)+
			" && "+pageSays("Version 2 ends the rule")+" && "+pageSays("divide by zero"), width, "rules")
		b.run(chromedp.Click("tbody a"))
		b.await(pageSays("Rejected record") + " && " + columnOf("Key") + `.includes("<script>")`)
		b.show(b.run(chromedp.Location()), columnOf("Key")+`.includes("ann")`, width, "rule")
	}
	b.show(s.ConsoleURL()+"#/rules?search=scheduled", columnOf("Rule")+` == "later"`, 1280, "rules-search")

	doc := description(t, s.ConsoleURL())
	for _, query := range []string{"", "rule=pots"} {
		answered(t, doc, s.ConsoleURL(), "/api/rules", query, "application/json", doc.Components.Schemas["Rules"].Value, http.StatusOK)
	}
}
