// SPDX-License-Identifier: Apache-2.0

package running

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/testkit"
)

func TestATraceIsPrintedWithAllThatItLacks(t *testing.T) {
	const ann = `{"key":"ann","value":"a\u001b[2J","timestamp":1000}`
	events := [][2]string{
		{"begin", `{"patterns":[{"store":"trips","key":"ann"}]}`},
		{"instance", `{"address":"a:1","state":"traced"}`},
		{"instance", `{"address":"b:1","state":"silent","error":"it has closed the connection"}`},
		{"passage", `{"address":"a:1","task":"in-0","time":0,"input":{"topic":"in","partition":0,"offset":7},"omitted":2,"steps":[` +
			`{"operator":"source-0","sent":[` + ann + `]},` +
			`{"operator":"map-1","got":` + ann + `,"sent":[{"key":"b\n","follow":"b\n","timestamp":1000}]},` +
			`{"operator":"count-2","got":` + ann + `,"notes":[{"outcome":"late","text":"missed","window":{"start":0,"end":2000,"closesAt":3000,"watermark":3000}}]}]}`},
		{"skipped", `{"address":"a:1","count":5}`},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/stores/trips/row" {
			fmt.Fprint(w, `{"value":[{"pattern":"trip"}]}`)
			return
		}
		for _, e := range events {
			fmt.Fprintf(w, "event: %s\ndata: %s\n\n", e[0], e[1])
		}
	}))
	defer server.Close()
	c := New(&cli.Flags{Timeout: testkit.Patience})
	c.addr = server.URL
	var out strings.Builder
	if err := c.trace(t.Context(), []string{"ann"}, &out); err == nil {
		t.Error("a trace that the instance ends gives no error")
	}
	want := `Records are shown before their commit: after a failure, they may be processed and shown again.
Committed partial matches of ann in trips: [{"pattern":"trip"}]
Tracing on a:1.
INCOMPLETE: the records on b:1 are not shown: it has closed the connection

in:0:7  task in-0 on a:1  1970-01-01T00:00:00Z
  source-0  sent       ann = "a\u001b[2J" at 1970-01-01T00:00:01Z
  map-1     sent       b\n = (deleted) at 1970-01-01T00:00:01Z
  count-2   got        ann = "a\u001b[2J" at 1970-01-01T00:00:01Z
  count-2   late       missed: [1970-01-01T00:00:00Z/1970-01-01T00:00:02Z] closed at 1970-01-01T00:00:03Z; the watermark is 1970-01-01T00:00:03Z
  INCOMPLETE: 2 more records or notes are not shown.
  Other keys, which you can add as arguments: b\n

INCOMPLETE: a:1 has skipped 5 passages, which came faster than they could be shown.
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
