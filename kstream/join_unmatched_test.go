// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"fmt"
	"runtime"
	"strconv"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/joinmodel"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/window"
)

// A modelledJoin is a join beside its model. A result begins with the number of the record that has caused it.
type modelledJoin struct {
	t         *testing.T
	driver    *testdriver.Driver
	model     *joinmodel.Model
	records   int
	got, want []string
}

func modelJoin(t *testing.T, kind string, w window.JoinSpec) *modelledJoin {
	j := &modelledJoin{t: t, driver: testdriver.New(t, joinTopology(kind, w))}
	j.model = joinmodel.New(kind, w, func(key *string, value string, at int64) {
		j.want = append(j.want, fmt.Sprintf("%d: %s %s %d", j.records, *key, value, at))
	})
	return j
}

func (j *modelledJoin) pipe(left, key int, at int64) {
	k, v := strconv.Itoa(key), fmt.Sprintf("%c%d", "RL"[left], j.records)
	j.model.Process(left, &k, &v, at)
	if err := j.driver.PipeBytes("in", processor.Record[[]byte, []byte]{Key: []byte(k), Value: []byte(v), Timestamp: at}); err != nil {
		j.t.Fatal(err)
	}
	for _, r := range j.driver.ReadAll(out) {
		j.got = append(j.got, fmt.Sprintf("%d: %s %s %d", j.records, r.Key.Value, r.Value.Value, r.Timestamp))
	}
	j.records++
}

func TestLongLinesOfUnmatchedRecordsComeOutAsInTheModel(t *testing.T) {
	rnd := testkit.Rand(t)
	for round := range 60 {
		spans := []int64{0, 3, 30, 120}
		kind, w := []string{"left", "outer", "outer"}[round%3], within(spans[rnd.IntN(4)], spans[rnd.IntN(4)], spans[rnd.IntN(3)])
		j, now := modelJoin(t, kind, w), int64(200)
		for range 4 {
			keys, lefts, perMs, late := []int{20, 300, 5000}[rnd.IntN(3)], []int{1, 50, 50, 99}[rnd.IntN(4)], []int{1, 4, 100}[rnd.IntN(3)], 1+rnd.IntN(10)
			for range 300 {
				if rnd.IntN(perMs) == 0 {
					now++
				}
				left, at := 0, now
				if rnd.IntN(100) < lefts {
					left = 1
				}
				if rnd.IntN(late) == 1 {
					at -= rnd.Int64N(1 + spans[rnd.IntN(4)])
				}
				if j.pipe(left, rnd.IntN(keys), at); rnd.IntN(200) == 0 {
					j.driver.Commit()
				}
			}
		}
		if diff := gocmp.Diff(j.want, j.got); diff != "" {
			t.Fatalf("round %d, %s join within %+v (-want +got):\n%s", round, kind, w, diff)
		}
	}
}

// Scans allocate for each row that they pass, so the allocated bytes show the work.
func TestTheWorkForARecordDoesNotGrowWithThoseThatWait(t *testing.T) {
	bytesPerRecord := func(t *testing.T, kind string, w window.JoinSpec) uint64 {
		const records = 8000
		d := testdriver.New(t, joinTopology(kind, w))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for n := range int64(records) {
			r := processor.Record[[]byte, []byte]{Key: strconv.AppendInt(nil, n, 10), Value: []byte{"RL"[n%2]}, Timestamp: n}
			if err := d.PipeBytes("in", r); err != nil {
				t.Fatal(err)
			}
		}
		runtime.ReadMemStats(&after)
		return (after.TotalAlloc - before.TotalAlloc) / records
	}
	for _, kind := range []string{"left", "outer"} {
		for name, shape := range map[string][2]int64{"before": {1, 0}, "after": {0, 1}, "both": {1, 1}} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				few := bytesPerRecord(t, kind, within(200*shape[0], 200*shape[1], 0))
				if many := bytesPerRecord(t, kind, within(2000*shape[0], 2000*shape[1], 0)); many > 2*few {
					t.Errorf("a record allocates %d bytes, and %d in a tenth of the span", many, few)
				}
			})
		}
	}
}
