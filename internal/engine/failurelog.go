// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
)

// reportEvery is the time between two lines of the log about records of one task that
// a policy went on without.
const reportEvery = time.Second

// A failureLog tells the log of records that policies went on without. Those that come within
// reportEvery share a line, which names the last of them.
type failureLog struct {
	mu   sync.Mutex
	told time.Time
	last *task.RecordError // that is untold; nil: none is
	more int               // untold ones before it
}

// report takes a record, which the next tell logs if this does not.
func (l *failureLog) report(log *slog.Logger, e *task.RecordError) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last != nil {
		l.more++
	}
	l.last = e
	if now := time.Now(); now.Sub(l.told) >= reportEvery {
		l.write(log, now)
	}
}

// tell logs what is untold, if it is time for that, or at the end.
func (l *failureLog) tell(log *slog.Logger, now time.Time, end bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last != nil && (end || now.Sub(l.told) >= reportEvery) {
		l.write(log, now)
	}
}

func (l *failureLog) write(log *slog.Logger, now time.Time) {
	e := l.last
	log.Warn("went on without a record that failed", "task", e.Task, "topic", e.Topic, "partition", e.Partition,
		"offset", e.Offset, "step", e.Node, "stage", e.Stage.String(), "err", e.Err, "dead_letter", e.DeadLetter, "others", l.more)
	l.told, l.last, l.more = now, nil, 0
}

// tellFailures logs what the tasks and global tables have left untold.
func (a *App) tellFailures(now time.Time) {
	a.mu.Lock()
	slots, globals := a.tasks(), a.globals.all
	a.mu.Unlock()
	for _, s := range slots {
		s.failures.tell(a.log, now, false)
	}
	for _, g := range globals {
		g.failures.tell(a.log, now, false)
	}
}
