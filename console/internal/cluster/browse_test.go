// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestASearchHoldsBoundedBytesAndLeavesTheRestToTheNextPage(t *testing.T) {
	value := make([]byte, maxKept+1)
	for _, forward := range []bool{true, false} {
		s := search{limit: maxRecords, forward: forward}
		f := finder{search: s, kept: map[int32][]*kgo.Record{}, cut: map[int32]int64{}}
		for partition := range int32(2) {
			for offset := range int64(3) {
				f.look(t.Context(), &kgo.Record{Partition: partition, Offset: offset, Timestamp: time.UnixMilli(2*offset + int64(partition)), Value: value})
			}
		}
		searched, want := span{0, 0}, "0:3,1:2"
		if forward {
			searched, want = span{3, 4}, "0:1,1:0"
		}
		if f.count() != 1 {
			t.Fatalf("forward %t: it holds %d records of %d MiB", forward, f.count(), maxKept>>20)
		}
		found := f.found(t.Context(), map[int32]span{0: searched, 1: searched})
		if r := found.Records[0]; found.More != want || r.Bytes != len(value) || !strings.Contains(r.Error, "not shown") {
			t.Errorf("forward %t: more at %s, want %s; the record has %d bytes, error %q", forward, found.More, want, r.Bytes, r.Error)
		}
	}
}
