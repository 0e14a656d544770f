// SPDX-License-Identifier: Apache-2.0

package savepoint

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/plan"
)

// The directory testdata/v1 has a savepoint in the first version of the format. Never change it.
func TestVersion1StaysReadable(t *testing.T) {
	s, err := Open("testdata/v1", "ledger")
	if err != nil {
		t.Fatal(err)
	}
	counts, next := map[string]uint64{}, int64(0)
	for _, p := range s.Topic("ledger-counts-changelog").Partitions {
		if err := s.Records(&p, func(r *plan.Raw) error { counts[string(r.Key)] = binary.BigEndian.Uint64(r.Value); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range s.Topic("entries").Partitions {
		next += p.Committed.Offset
	}
	if len(counts) != 10 || counts["account7"] != 10 || next != 100 {
		t.Errorf("counts %v after %d entries, want 10 times 10 after 100", counts, next)
	}
}

func FuzzManifest(f *testing.F) {
	text, err := os.ReadFile("testdata/v1/savepoint/ledger/savepoint.json")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	f.Fuzz(func(t *testing.T, text []byte) {
		s, err := decode(text)
		if err != nil {
			return
		}
		if text, err = s.encode(); err == nil {
			_, err = decode(text)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}

func FuzzRecords(f *testing.F) {
	record := AppendRecord(nil, &plan.Raw{Key: []byte{}, Offset: 1 << 40, Timestamp: -1, Headers: []plan.Header{{Key: "h"}, {Value: []byte("v")}}})
	f.Add(append(binary.AppendUvarint(nil, uint64(len(record))), record...))
	f.Add(binary.AppendUvarint(nil, 1<<62))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := recordReader{in: bufio.NewReader(bytes.NewReader(b))}
		for r, again := new(plan.Raw), new(plan.Raw); d.read(r) == nil; {
			if err := DecodeRecord(AppendRecord(nil, r), again); err != nil || !cmp.Equal(r, again) {
				t.Fatalf("%+v comes back as %+v, %v", r, again, err)
			}
		}
	})
}
