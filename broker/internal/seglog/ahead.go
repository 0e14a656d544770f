// SPDX-License-Identifier: Apache-2.0

package seglog

import "github.com/millrace/millrace/internal/prefetch"

// AheadSteps is the number of steps of [Log.AskAhead].
const AheadSteps = 5

// AskAhead asks the processor for memory that an append, or a read of the last batches, will need. Each step, from 0, follows
// the pointers that the one before has brought, so the caller does other work between them. It waits for no lock.
func (l *Log) AskAhead(step int, appends bool) {
	if step == 0 {
		prefetch.Whole(l)
		return
	}
	if appends && step <= 2 && l.mu.TryLock() {
		if p := l.producers.recent; step == 1 {
			prefetch.Value(p)
		} else if p != nil {
			prefetch.Slice(p.batches)
		}
		l.mu.Unlock()
	}
	switch segs := l.segs.Load(); step {
	case 1:
		prefetch.Value(segs)
	case 2:
		prefetch.Slice(*segs)
	case 3:
		prefetch.Whole(l.active())
	default:
		l.active().askAhead()
	}
}

func (s *segment) askAhead() {
	if s.mu.TryLock() {
		prefetch.Value(s.idx)
		prefetch.Slice(s.tail[max(len(s.tail)-1, 0):min(len(s.tail)+1, cap(s.tail))])
		s.mu.Unlock()
	}
}
