// SPDX-License-Identifier: Apache-2.0

package connect_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/transform"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// payments is a source whose records a Cast of the card rejects. It closes sent when they are committed.
type payments struct{ sent chan struct{} }

func (s payments) Read(_ context.Context, _ *connect.Task, out connect.Output) error {
	defer close(s.sent)
	for _, r := range []connect.Record{
		{Key: []byte(`{"card":"4111-1111"}`), Value: []byte(`{"id":1,"card":"4111-1111","old":[{"card":"4111-2222"}]}`)},
		{Value: []byte(`2,4111-3333`)},
	} {
		if err := out.Send(r); err != nil {
			return err
		}
	}
	return out.Commit()
}

func TestDeadLettersAndTheLogLackMaskedValues(t *testing.T) {
	t.Parallel()
	b, source := connecttest.Broker(t), payments{make(chan struct{})}
	var log strings.Builder
	w, err := connect.Start(t.Context(), connect.Config{
		Brokers: []string{b.Addr}, Plugins: append(transform.Plugins(), connect.Plugin{Name: "test", Value: source}),
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
		Connectors: connectors{"in": {
			"connector.class": "test", "topic": "payments", "transforms": "cast,mask",
			"errors.deadletterqueue.topic.name": "dead", "errors.log.enable": "true", "errors.log.include.messages": "true",
			"transforms.cast.type": "Cast$Value", "transforms.cast.spec": "card:int64",
			"transforms.mask.type": "MaskField$Value", "transforms.mask.fields": "card",
		}},
	})
	must(t, err)
	<-source.sent
	must(t, w.Close())
	var got []string
	told := log.String()
	for _, r := range b.Records("dead") {
		got = append(got, fmt.Sprintf("%s %s", r.Key, r.Value))
		for _, h := range r.Headers {
			told += string(h.Value)
		}
	}
	if want := []string{`{"card":null} {"id":1,"card":null,"old":[{"card":null}]}`, " "}; !slices.Equal(got, want) {
		t.Errorf("dead letters %q, want %q", got, want)
	}
	if strings.Contains(told, "4111-") || !strings.Contains(told, "is not a valid int64") {
		t.Errorf("the log and the headers say:\n%s", told)
	}
}
