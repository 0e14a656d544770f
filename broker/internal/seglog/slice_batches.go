// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"io"
)

// A Placed locates one batch in a [Slice].
type Placed struct {
	First, End int64 // its offsets; End is the one after the last
	From, To   int64 // its bytes within the slice
	Hidden     bool  // it is a marker, aborted, or without records
}

// Batches calls fn for the batches of the slice until fn returns false. It reads their headers only. aborted is a result
// of [Log.Aborted], or nil if aborted records count too.
func (s *Slice) Batches(aborted []Aborted, fn func(Placed) bool) error {
	if s.n == 0 {
		return nil
	}
	w, o := newWalker(s.seg, s.pos, s.first, s.pos+s.n, lookupWindow), abortTracker{aborted: aborted}
	for {
		h, pos, err := w.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil || !fn(Placed{h.BaseOffset, h.NextOffset(), pos - s.pos, w.pos - s.pos, o.isAborted(&h) || h.Control() || h.Records == 0}) {
			return err
		}
	}
}

// Narrow reduces the slice to its batches from first to last.
func (s *Slice) Narrow(first, last Placed) {
	s.pos, s.n, s.first, s.NextOffset = s.pos+first.From, last.To-first.From, first.First, last.End
}
