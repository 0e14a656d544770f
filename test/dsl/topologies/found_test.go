// SPDX-License-Identifier: Apache-2.0

package topologies_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// Behind a repartition topic a query looks in one partition only, if it knows which.
func TestAQueryFindsEachRowBehindARepartitionTopic(t *testing.T) {
	c, top := newCluster(t), processor.NewTopology("app")
	in, same := from(top, "rows"), func(n int64) int64 { return n }
	hours := countHours(in.GroupBy("names", byValue))
	byHome := hours.MapValues(same, ktable.Store("by-home"), ktable.NoExpiry())
	whole := in.SelectKey(firstHour).Keys(hourKeys).GroupByKey(kstream.Named("whole")).Count("whole", ktable.NoExpiry())
	joined := in.SelectKey(firstHour).Keys(hourKeys).GroupByKey(kstream.Named("joined")).Count("joined", ktable.NoExpiry())
	joined.Join(hours, func(a, b int64) int64 { return a + b })
	recoded := in.SelectKey(toAccount).Repartition("recoded").Keys(topic.JSON[account, string]("any").KeySerde()).GroupByKey().Count("recoded")
	own := processor.AddStore(top, state.KeyValue[string, int64]("own"))
	in.Repartition("own").Process("own", func(pc *processor.Context[string, string], r processor.Record[string, string]) error {
		return own.In(pc).Put("own "+r.Value, 1, r.Timestamp)
	}, own)

	app := c.start("one", top).App
	for i := range 20 {
		name := fmt.Sprint("name ", i)
		r, err := c.client.ProduceSync(c.ctx, &kgo.Record{Topic: "rows", Key: []byte(name), Value: []byte(name)}).First()
		check(t, err)
		after, start := query.After(r.Topic, r.Partition, r.Offset), r.Timestamp.Truncate(time.Hour)
		key := hour{Key: name, Start: start.UnixMilli(), End: start.Add(time.Hour).UnixMilli()}
		for store, get := range map[string]func() (int64, bool, error){
			"by-home": func() (int64, bool, error) { return query.Table(app, byHome).Get(c.ctx, key, after) },
			"whole":   func() (int64, bool, error) { return query.Table(app, whole).Get(c.ctx, firstHour("", name), after) },
			"joined":  func() (int64, bool, error) { return query.Table(app, joined).Get(c.ctx, firstHour("", name), after) },
			"recoded": func() (int64, bool, error) { return query.Table(app, recoded).Get(c.ctx, account{name}, after) },
			"own":     func() (int64, bool, error) { return query.Store(app, own).Get(c.ctx, "own "+name, after) },
		} {
			if n, ok, err := get(); n != 1 || !ok || err != nil {
				t.Errorf("store %s has %d for %q (%v, %v), want 1", store, n, name, ok, err)
			}
		}
	}
}
