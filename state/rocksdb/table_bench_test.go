// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
)

func BenchmarkLargeTable(b *testing.B) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct {
		name  string
		value func(dst []byte) []byte
	}{
		{"counts", func(dst []byte) []byte { return binary.BigEndian.AppendUint64(dst, rnd.Uint64N(100)) }},
		{"JSON", func(dst []byte) []byte {
			return fmt.Appendf(dst, `{"customer":"%x","item":"item-%d","cents":%d,"currency":"EUR","paid":%t}`, rnd.Uint64(), rnd.IntN(1000), rnd.IntN(1e5), rnd.IntN(2) == 0)
		}},
		{"random", func(dst []byte) []byte {
			for range 12 {
				dst = binary.BigEndian.AppendUint64(dst, rnd.Uint64())
			}
			return dst
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			var w statestore.Writes
			for w.Bytes() <= plainFirstBytes {
				w.Put(fmt.Appendf(nil, "k%08d", 4*w.Len()), c.value(binary.BigEndian.AppendUint64(nil, 1<<40+rnd.Uint64N(1e6))))
			}
			l := newLoaded(b)
			for b.Loop() {
				l.must(l.writeTable(&w, statestore.Header{}))
			}
			file, err := os.Stat(l.db.loadFile(l.family.ID()))
			l.must(err)
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*w.Len()), "ns/row")
			b.ReportMetric(float64(file.Size())/float64(w.Len()), "B/row")
		})
	}
}
