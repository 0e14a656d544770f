// SPDX-License-Identifier: Apache-2.0

package seglog

import "github.com/millrace/millrace/internal/prefetch"

// AheadSteps is the number of steps of [Log.AskAhead].
const AheadSteps = 5

// AskAhead asks the processor for memory that the next append needs. Each step, from 0, follows the pointers that the one
// before has brought, so the caller does other work between them. It waits for no lock.
func (l *Log) AskAhead(step int) {
	if step == 0 {
		prefetch.Whole(l)
		return
	}
	if !l.mu.TryLock() {
		return
	}
	defer l.mu.Unlock()
	switch segs := l.segs.Load(); {
	case l.closing:
	case step == 1:
		prefetch.Value(segs)
		prefetch.Value(l.producers.recent)
	case step == 2:
		prefetch.Slice(*segs)
		if p := l.producers.recent; p != nil {
			prefetch.Slice(p.batches)
		}
	case step == 3:
		prefetch.Whole(l.active())
	default:
		if s := l.active(); s.mu.TryLock() {
			prefetch.Value(s.idx)
			prefetch.Slice(s.tail[len(s.tail):cap(s.tail)])
			s.mu.Unlock()
		}
	}
}
