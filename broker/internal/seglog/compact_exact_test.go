// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/testkit"
)

// Small maps take several rounds, and their marks end within a round.
func TestACompactionLeavesJustTheLatestOfEachKey(t *testing.T) {
	testkit.Sequential(t)
	const segment = 400 << 10
	for _, mapBytes := range []int64{2 << 10, 4 << 10, 16 << 10, 0} {
		for _, keys := range []int{20, 1500} {
			t.Run(fmt.Sprintf("%d B, %d keys", mapBytes, keys), func(t *testing.T) {
				random, c := rand.New(rand.NewPCG(1, 2)), &seglog.Cleaner{MapBytes: mapBytes}
				l := open(t, seglog.Config{FS: newDisk(t), SegmentBytes: segment})
				for range 2 {
					for range 60 {
						batch, err := packing(random.IntN(len(codecNames))).Pack(orders(random, 1+random.IntN(100), keys), segment)
						must(t, err)
						_, err = l.AppendBatch(&batch, 0, epochStart)
						must(t, err)
					}
					roll(t, l, segment*3/4) // longer than what is read at once
					before := kept(t, l, 0)
					want, done := latestOf(before), compact(t, l, c, everything, epochStart)
					if diff := cmp.Diff(want, kept(t, l, 0)); diff != "" || done.Dropped != int64(len(before)-len(want)) {
						t.Fatalf("%+v of %d records (-want +got):\n%.2000s", done, len(before), diff)
					}
				}
			})
		}
	}
}

func latestOf(records []string) (latest []string) {
	seen := map[string]bool{}
	for _, r := range slices.Backward(records) {
		if key := r[strings.Index(r, ":"):strings.Index(r, "=")]; !seen[key] {
			seen[key], latest = true, append(latest, r)
		}
	}
	slices.Reverse(latest)
	return latest
}

// A compressed batch is stored as it comes, whatever offsets its producer has given its records.
func TestACompactionKeepsARecordThatSharesItsOffsetWithAReplacedOne(t *testing.T) {
	l := open(t, seglog.Config{FS: newDisk(t), SegmentBytes: 2000})
	batch, err := seglog.PackedAsTheyAre([]seglog.Record{kv("a=1", 0), kv("b=1", 0)})
	must(t, err)
	appendBatch(t, l, batch)
	appendBatch(t, l, kvBatch(0, nil, "a=2"))
	roll(t, l, 1900)
	compact(t, l, new(seglog.Cleaner), everything, epochStart)
	if got := kept(t, l, 0)[:2]; !slices.Equal(got, []string{"0:b=1", "2:a=2"}) {
		t.Errorf("%.20q are left", got)
	}
}
