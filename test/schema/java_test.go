// SPDX-License-Identifier: Apache-2.0

package schema_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// Java writes a sale with a wider schema. A program here copies it and counts it in a window and a session. Java prints
// the three results, and writes windows of its own.
func TestIntegrationJavaAndGoReadEachOthersTopics(t *testing.T) {
	java := kafkatest.Java(t, filepath.Join("testdata", "Exchange.java"))
	w := newWorld(t, "java-sales", "java-windows", "java-sessions", "go-sales", "go-windows", "go-sessions")
	top, theirs := processor.NewTopology("app"), avro.Topic[string, Sale](w.registry, "java-sales")
	windows, sessions := topic.Windowed[string, int64]("go-windows", time.Minute), topic.Sessions[string, int64]("go-sessions")
	sales := kstream.From(top, theirs)
	sales.To(avro.Topic[string, Sale](w.registry, "go-sales"))
	sales.GroupByKey().Windowed(window.Tumbling(time.Minute).Grace(0)).Count("windows").To(windows)
	sales.GroupByKey().Sessions(window.Session(time.Minute).Grace(0)).Count("sessions").To(sessions)
	w.start(top)

	var stderr bytes.Buffer
	cmd := java(w.brokers[0], w.server.URL())
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("java: %v\n%s%s", err, out, &stderr)
	}
	for _, want := range []string{
		"go-sales ada 01000000-0000-0000-0000-000000000000 1970-01-01T00:00:01.500Z -12.34 true null",
		"go-windows [ada@60000/120000] 2",
		"go-sessions [ada@61000/62000] 2",
	} {
		if !slices.Contains(strings.Split(string(out), "\n"), want) {
			t.Errorf("Java did not read %q:\n%s", want, out)
		}
	}
	equal(t, asJSON(nth(w, theirs, 1)), asJSON(sale))
	equal(t, decoded(windows, w.records("java-windows", 1)[0]), fmt.Sprint(window.Key[string]{Key: "bob", Start: 120000, End: 180000}, 5))
	equal(t, decoded(sessions, w.records("java-sessions", 1)[0]), fmt.Sprint(window.SessionKey[string]{Key: "bob", Start: 7, End: 9}, 6))
}

func decoded[K any](as topic.Topic[K, int64], r *kgo.Record) string {
	return fmt.Sprint(must(as.KeySerde().Decode(r.Key)), must(as.ValueSerde().Decode(r.Value)))
}
