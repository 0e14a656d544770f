// SPDX-License-Identifier: Apache-2.0

package isr_test

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// logOf returns a log with one record in each of the epochs.
func logOf(t *testing.T, epochs ...int32) *seglog.Log {
	t.Helper()
	l, err := seglog.Open(seglog.Config{FS: vfs.NewMem(), Dir: "/log"})
	for i := 0; i < len(epochs) && err == nil; i++ {
		_, err = l.Append(seglog.BuildBatch([]seglog.Record{{Value: []byte("v")}}), epochs[i], time.Unix(1, 0))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// The cases A to G are the kinds of divergence that the description of Vanlightly/kafka-tlaplus tells apart.
func TestAFollowerKeepsExactlyWhatItsLeaderHas(t *testing.T) {
	for _, c := range []struct {
		name             string
		leader, follower []int32
		cuts             []int64
	}{
		{"A: behind in the same epoch", []int32{1, 1, 1, 1}, []int32{1, 1}, nil},
		{"B: behind by an epoch", []int32{1, 1, 2, 2}, []int32{1, 1}, nil},
		{"C: ahead in the same epoch", []int32{1, 1}, []int32{1, 1, 1, 1}, []int64{2}},
		{"D: ahead by an epoch", []int32{1, 1}, []int32{1, 1, 2, 2}, []int64{2}},
		{"E: each has an epoch of its own", []int32{1, 1, 3, 3}, []int32{1, 1, 2, 2}, []int64{2}},
		{"F: the leader has more of the common epoch", []int32{1, 1}, []int32{1, 2}, []int64{1}},
		{"G: no common epoch", []int32{1, 3}, []int32{2, 2}, []int64{0}},
		{"KIP-279: epochs alternate", []int32{0, 1, 1, 3, 5}, []int32{0, 0, 2, 4}, []int64{3, 2, 1}},
		{"the leader is empty", nil, []int32{1, 1}, []int64{0}},
		{"the follower is empty", []int32{1}, nil, nil},
		{"KAFKA-20961: the leader's epochs 2 to 8 have no records", []int32{1, 9}, []int32{1, 5}, []int64{1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			leader, follower := logOf(t, c.leader...), logOf(t, c.follower...)
			var cuts []int64
			for at, ok := isr.Diverges(leader, isr.EndOf(follower)); ok; at, ok = isr.Diverges(leader, isr.EndOf(follower)) {
				to, _ := isr.Cut(follower, at, 0)
				if cuts = append(cuts, to); len(cuts) > len(c.follower) {
					t.Fatalf("it does not end: %v", cuts)
				}
				cut, err := follower.Truncate(to)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { cut.Close() })
				follower = cut
			}
			if !slices.Equal(cuts, c.cuts) {
				t.Errorf("cut at %v, want %v", cuts, c.cuts)
			}
		})
	}
}

// KAFKA-15510: an answer without records made the follower forget its last epoch.
func TestAnEmptyAnswerLeavesTheFollowersLastEpoch(t *testing.T) {
	follower := logOf(t, 1, 2)
	if err := follower.Replicate(nil, 3, time.Unix(1, 0)); err != nil || isr.EndOf(follower) != (isr.EpochEnd{Epoch: 2, End: 2}) {
		t.Errorf("%v, it ends at %+v", err, isr.EndOf(follower))
	}
}
