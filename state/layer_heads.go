// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"math"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/keysort"
)

// A stem is a prefix that most keys of a set have. The 8 bytes behind it decide most comparisons.
type stem []byte

// head returns a number that is not lower for a greater key.
func (p stem) head(key []byte) uint64 {
	switch d := bytes.Compare(key[:min(len(key), len(p))], p); {
	case d < 0:
		return 0
	case d > 0:
		return math.MaxUint64
	}
	return keysort.HeadAt(key, len(p))
}

// layerHeads shortens the binary searches of a layer, each step of which misses the processor's cache twice. It has the
// heads of some keys side by side, and is made once the searches are many.
type layerHeads struct {
	searches atomic.Int64
	made     atomic.Pointer[sampledHeads]
}

type sampledHeads struct {
	stem  stem
	heads []uint64 // of the records keysPerHead, 2*keysPerHead and so on
}

const keysPerHead = 8

// headsBytes returns the memory that the layer's heads have or will have.
func (l *Layer) headsBytes() int64 { return int64(len(l.recs) / keysPerHead * 8) }

// narrow returns the positions lo and hi between which seek finds key, both included. Any goroutine may call it.
func (l *Layer) narrow(key []byte) (lo, hi int) {
	h := l.heads.made.Load()
	if h == nil {
		if n := len(l.recs); n > 2*keysPerHead && l.heads.searches.Add(1) == int64(n/keysPerSearch+1) {
			l.makeHeads()
		}
		return 0, len(l.recs)
	}
	head := h.stem.head(key)
	lower, same := slices.BinarySearch(h.heads, head)
	higher := lower
	for step := 1; same; step *= 2 {
		higher = min(lower+step, len(h.heads))
		same = higher < len(h.heads) && h.heads[higher] == head
	}
	return lower * keysPerHead, min((higher+1)*keysPerHead, len(l.recs))
}

func (l *Layer) makeHeads() {
	h := &sampledHeads{stem: l.key(keysPerHead), heads: make([]uint64, (len(l.recs)-1)/keysPerHead)}
	h.stem = h.stem[:keysort.Alike(h.stem, l.key(len(l.recs)-1))]
	for i := range h.heads {
		h.heads[i] = h.stem.head(l.key((i + 1) * keysPerHead))
	}
	l.heads.made.Store(h)
}
