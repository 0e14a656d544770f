// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// A process that dies between writing its changelogs and committing the offsets leaves rows there that were never
// committed. Whoever restores them processes the same records again, so that rows can be older for a moment than
// they were. Queries see them when the task has come as far again.

// A lastCommit is what the records at the end of a changelog say of the commit that wrote them.
type lastCommit struct {
	inputs []byte // the header of the last record that says where the inputs stood
	whole  bool   // that is the last record
}

func (l *lastCommit) note(headers []plan.Header) {
	i := slices.IndexFunc(headers, func(h plan.Header) bool { return h.Key == keptHeader })
	if l.whole = i >= 0; l.whole {
		l.inputs = headers[i].Value
	}
}

// noteAhead notes how far the inputs have to come: where the last commit was. If that was cut off, the process may
// have read all that there was.
func (s *slot) noteAhead(last lastCommit) {
	k, ok := decodeKept(last.inputs)
	if !ok { // nothing was restored, or a version wrote it that did not say
		return
	}
	for p, in := range s.inputs() {
		at := in.end.Load() // what was lost of the log does not come again
		if last.whole {
			at = min(at, k.now[p.Topic].Offset)
		}
		if at > in.committed.Load() {
			s.ahead[p] = max(s.ahead[p], at)
		}
	}
}

// serveSettled serves a task's stores as soon as no row can become older again.
func (w *worker) serveSettled(s *slot) {
	serve := func() { s.part = w.app.serve(s.id, s, storesOf(s.stores)) }
	if len(s.ahead) == 0 {
		serve()
		return
	}
	w.demands = append(w.demands, &demand{slot: s, upTo: s.ahead, met: make(chan struct{}), then: serve})
}
