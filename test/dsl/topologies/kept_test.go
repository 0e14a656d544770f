// SPDX-License-Identifier: Apache-2.0

package topologies_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/state"
)

// A program without the join hashes its keys as the first release does with it.
func TestRowsOfWindowedKeysStayWhereTheyAreWhenAJoinComesOrGoes(t *testing.T) {
	for _, joins := range [][]bool{{false, true, true, false}, {true, true, false, true}} {
		for _, own := range []bool{false, true} {
			t.Run(fmt.Sprintf("joins %v, own store %v", joins, own), func(t *testing.T) {
				c := newCluster(t)
				var count int64
				for _, joined := range joins {
					rejected := joined && !joins[0] // the join would miss rows
					if !rejected {
						count++
					}
					c.countByHour(joined, own, rejected, count)
				}
			})
		}
	}
}

// countByHour runs a program that counts one more record of each key, unless its start is rejected.
func (c *cluster) countByHour(joined, own, rejected bool, want int64) {
	top := processor.NewTopology("app")
	in := from(top, "rows")
	hours, byHour := countHours(in.GroupBy("names", byValue)), in.SelectKey(firstHour).Keys(hourKeys).Repartition("by-hour")
	if joined {
		byHour.JoinTable(hours, func(string, int64) int { return 0 })
	}
	var get func(*processor.App, hour, query.Option) (int64, bool, error)
	if own {
		counts := processor.AddStore(top, state.KeyValue[hour, int64]("counts").Keys(hourKeys))
		byHour.Process("count", func(pc *processor.Context[hour, string], r processor.Record[hour, string]) error {
			n, _, _, err := counts.In(pc).Get(r.Key)
			if err != nil {
				return err
			}
			return counts.In(pc).Put(r.Key, n+1, r.Timestamp)
		}, counts)
		get = func(app *processor.App, key hour, after query.Option) (int64, bool, error) {
			return query.Store(app, counts).Get(c.ctx, key, after)
		}
	} else {
		counts := byHour.GroupByKey().Count("counts", ktable.NoExpiry())
		get = func(app *processor.App, key hour, after query.Option) (int64, bool, error) {
			return query.Table(app, counts).Get(c.ctx, key, after)
		}
	}
	instance := c.start("one", top)
	if rejected {
		select {
		case <-instance.App.Done():
		case <-c.ctx.Done():
		}
		if err := instance.Close(c.ctx); err == nil || !strings.Contains(err.Error(), `would miss rows: stores ["counts"]`) {
			c.Fatalf("the application has ended with %v, want the store that is in the way", err)
		}
		return
	}
	defer c.stop(instance)
	var records []*kgo.Record
	for i := range 60 {
		records = append(records, &kgo.Record{Topic: "rows", Key: []byte("x"), Value: fmt.Append(nil, i)})
	}
	check(c.T, c.client.ProduceSync(c.ctx, records...).FirstErr())
	for _, r := range records {
		if n, _, err := get(instance.App, firstHour("", string(r.Value)), query.After(r.Topic, r.Partition, r.Offset)); n != want || err != nil {
			c.Fatalf("%s has counted %d (%v), want %d", r.Value, n, err, want)
		}
	}
}
