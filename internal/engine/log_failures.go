// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
)

// failureLogInterval is the time between two lines of the log about records of one task that
// a policy went on without.
const failureLogInterval = time.Second

// A failureLog tells the log of records that policies went on without. Those that come within
// reportEvery share a line, which names the last of them.
type failureLog struct {
	mu     sync.Mutex
	logged time.Time
	last   *task.RecordError // that is untold; nil: none is
	more   int               // untold ones before it
}

// report takes a record, which the next tell logs if this does not.
func (l *failureLog) report(log *slog.Logger, e *task.RecordError) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last != nil {
		l.more++
	}
	l.last = e
	if now := time.Now(); now.Sub(l.logged) >= failureLogInterval {
		l.write(log, now)
	}
}

// flush logs what is untold, if it is time for that, or at the end.
func (l *failureLog) flush(log *slog.Logger, now time.Time, end bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last != nil && (end || now.Sub(l.logged) >= failureLogInterval) {
		l.write(log, now)
	}
}

func (l *failureLog) write(log *slog.Logger, now time.Time) {
	e := l.last
	log.Warn("went on without a record that failed", "task", e.Task, "topic", e.Topic, "partition", e.Partition,
		"offset", e.Offset, "step", e.Node, "stage", e.Stage.String(), "err", e.Err, "dead_letter", e.DeadLetter, "others", l.more)
	l.logged, l.last, l.more = now, nil, 0
}
