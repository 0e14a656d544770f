// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
)

// failureLogInterval is the minimum time between two lines of a failureLog.
const failureLogInterval = time.Second

// A failureLog logs the failed records of one task that an error policy has skipped. Failures within failureLogInterval
// share one line, which names the last of them.
type failureLog struct {
	mu     sync.Mutex
	logged time.Time
	last   *task.RecordError // the latest unlogged failure, or nil
	more   int               // the number of unlogged failures before it
}

// report logs a failure, or keeps it for the next flush if a line was written recently.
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

// flush logs the unlogged failures if failureLogInterval has passed, or if the argument end is true.
func (l *failureLog) flush(log *slog.Logger, now time.Time, end bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last != nil && (end || now.Sub(l.logged) >= failureLogInterval) {
		l.write(log, now)
	}
}

func (l *failureLog) write(log *slog.Logger, now time.Time) {
	e := l.last
	log.Warn("skipped a record that failed", "task", e.Task, "topic", e.Topic, "partition", e.Partition,
		"offset", e.Offset, "step", e.Node, "stage", e.Stage.String(), "err", e.Err, "dead_letter", e.DeadLetter, "others", l.more)
	l.logged, l.last, l.more = now, nil, 0
}
