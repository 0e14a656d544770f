// SPDX-License-Identifier: Apache-2.0

package rawbytes_test

import (
	"bytes"
	"testing"

	"github.com/millrace/millrace/internal/encoding/rawbytes"
)

func TestAnEmptyValueIsNoNull(t *testing.T) {
	if rawbytes.Bytes(new("")) == nil || rawbytes.Bytes(new([]byte(nil))) == nil {
		t.Error("the bytes of an empty value are nil")
	}
}

func TestCopiesInABlockLeaveEachOtherAlone(t *testing.T) {
	var block rawbytes.Block
	var copies, want [][]byte
	for i := range 1000 {
		src := make([]byte, i*7%40)
		for j := range src {
			src[j] = byte(i + j)
		}
		c := block.Copy(src)
		if short := len(src) > 0 && len(src) <= 40; (c != nil) != short {
			t.Fatalf("the copy of %d bytes is %v", len(src), c)
		}
		if c != nil {
			copies, want = append(copies, c), append(want, bytes.Clone(src))
		}
		clear(src)
	}
	for i, c := range copies {
		if _ = append(c, "more"...); !bytes.Equal(c, want[i]) {
			t.Fatalf("copy %d is %v, want %v", i, c, want[i])
		}
	}
}

func TestCopiesInASlabLeaveEachOtherAlone(t *testing.T) {
	var slab rawbytes.Slab
	var copies [][]byte
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 1+i*7%1500) }
	for i := range 3000 {
		src := value(i)
		copies = append(copies, slab.Copy(src))
		clear(src)
	}
	for i, c := range copies {
		if _ = append(c, "more"...); !bytes.Equal(c, value(i)) {
			t.Fatalf("copy %d is %v, want %v", i, c, value(i))
		}
	}
}
