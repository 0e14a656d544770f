// SPDX-License-Identifier: Apache-2.0

package retryqueue

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/plan"
)

var sample = row{
	due: 5, tries: 1, topic: "in",
	record: plan.Raw{Value: []byte("v"), Timestamp: 2, Headers: []plan.Header{{Key: "h"}}},
	source: &plan.Raw{Key: []byte{}, Offset: 7},
}

func TestARowHasItsFormat(t *testing.T) {
	if got, want := string(sample.encode()), "\x0a\x02"+"\x04\x01\x01h\x00\x00\x03v"+"\x02\x04in\x0e"+"\x00\x00\x02\x00"; got != want {
		t.Errorf("encode() = %q, want %q", got, want)
	}
}

func FuzzRow(f *testing.F) {
	f.Add(sample.encode())
	f.Add((&row{source: &plan.Raw{}}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeRow(b)
		if err != nil {
			return
		}
		b = r.encode()
		if again, err := decodeRow(b); err != nil || !reflect.DeepEqual(again, r) || len(b) > r.size() {
			t.Errorf("%+v, of at most %d bytes, takes %d and comes back as %+v, %v", r, r.size(), len(b), again, err)
		}
	})
}
