// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"io"
)

// A Placed value describes where one batch lies in a [Slice].
type Placed struct {
	First, End int64 // the batch's first offset, and the offset after its last
	From, To   int64 // the batch's byte range within the slice
	Hidden     bool  // the batch is a transaction marker, is aborted, or has no records
}

// Batches calls fn for the batches of the slice until fn returns false. It reads their headers only. The argument
// aborted is a result of [Log.Aborted]. If it is nil, no batch is hidden for being aborted.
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

// Narrow reduces the slice to the batches between first and last, both included.
func (s *Slice) Narrow(first, last Placed) {
	s.pos, s.n, s.first, s.NextOffset = s.pos+first.From, last.To-first.From, first.First, last.End
}
