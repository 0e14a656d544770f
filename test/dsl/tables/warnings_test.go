// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
)

// Groups need exactly-once. Left rows of a join by foreign key need no particular partition.
func TestTheLogWarnsOfGroupsUnderAtLeastOnce(t *testing.T) {
	for guarantee, want := range map[processor.Guarantee]int{processor.AtLeastOnce: 1, processor.ExactlyOnce: 0} {
		top := processor.NewTopology("app")
		l := ktable.FromWith(top, "l", named("l"), ktable.PartitionedBy(topic.Custom))
		l.JoinForeign("join", ktable.From(top, "r", named("r")), first, both).GroupBy("groups", first).Aggregate("groups", members)
		var log bytes.Buffer
		in, err := millrace.Start(t.Context(), top, millrace.Config{Partitions: 4, Engine: processor.Config{
			Guarantee: guarantee, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})),
		}})
		if err != nil {
			t.Fatal(err)
		}
		client, err := in.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			t.Fatal(err)
		}
		var records []*kgo.Record
		for i := range 100 {
			records = append(records, &kgo.Record{Topic: "l", Key: fmt.Append(nil, i), Value: []byte("a1")})
		}
		sent := client.ProduceSync(t.Context(), records...).FirstErr()
		client.Close()
		_, _, err = query.Table(in.App, l).Get(t.Context(), "0", query.After("l", 0, 99))
		if err := errors.Join(sent, err, in.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
		if text := log.String(); strings.Count(text, "grouped under at-least-once") != want {
			t.Errorf("%s: want %d warnings of groups:\n%s", guarantee, want, text)
		}
	}
}
