// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// Windows drop records that arrive too late. A few such records are normal, so a warning needs both of these limits.
const (
	manyLate  = 100  // an absolute number
	lateShare = 1000 // one in this many processed records
)

// isMany reports whether a number of late records, out of a total number, deserves a warning.
// As an exception to the limits above, ten late records are enough if they are a tenth of all records.
func isMany(late, of int64) bool {
	return late >= manyLate && late >= of/lateShare || late >= manyLate/10 && late >= of/10
}

// A dropLog logs the records that operators drop by their own rules, such as late records. It logs each operator and
// reason at most once per warnInterval. Workers call note, and the prober's goroutine calls flush.
type dropLog struct {
	counts    map[string]*recordCount // by sub-topology
	mu        sync.Mutex
	operators map[task.Drop]*pendingDrops
	total     map[task.Drop]int64 // since the start, failed records included
}

// A recordCount counts the records that the tasks of a sub-topology have processed on this instance.
type recordCount struct {
	records  atomic.Int64
	lastSeen int64 // records at the last flush; guarded by dropLog.mu
}

func newDropLog(p *plan.Plan) *dropLog {
	l := &dropLog{counts: map[string]*recordCount{}, operators: map[task.Drop]*pendingDrops{}, total: map[task.Drop]int64{}}
	for _, sub := range p.Subs {
		l.counts[sub.Name] = &recordCount{}
	}
	return l
}

// pendingDrops holds the unlogged drops of one operator and reason, from all tasks of this instance.
type pendingDrops struct {
	records  int64
	lateness task.Lateness
	since    time.Time // when the first of these drops was noted
	count    *recordCount
	before   int64 // count.lastSeen at the first of these drops
	logged   time.Time
}

// note collects a task's drops since the last call. Records skipped by an error policy go to the failureLog instead.
func (l *dropLog) note(t *assignedTask) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t.task.Drops().Unreported(func(d task.Drop, records int64, late *task.Lateness) {
		if l.total[d] += records; d.Failed() {
			return
		}
		u := l.operators[d]
		if u == nil {
			u = &pendingDrops{count: t.subRecords}
			l.operators[d] = u
		}
		if u.records == 0 {
			u.since, u.before = time.Now(), u.count.lastSeen
		}
		u.records += records
		u.lateness.Merge(late)
	})
}

// nullKey is the drop reason of operators that need a key.
const nullKey = "null key"

// flush logs the pending drops of each operator and reason that has not been logged within warnInterval.
func (l *dropLog) flush(log *slog.Logger, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for d, u := range l.operators {
		if u.records == 0 || now.Sub(u.logged) < warnInterval {
			continue
		}
		of := u.count.records.Load() - u.before
		switch {
		case d.Reason == nullKey && u.records >= of:
			log.Warn("all records are dropped because they have no key: send keys, or declare the topic with topic.NoKey and set a key with GroupBy",
				"step", d.Node, "dropped", u.records)
		case d.Reason != task.Late:
			log.Info("an operator drops records by its own rules", "step", d.Node, "reason", d.Reason, "dropped", u.records, "of", of)
		case isMany(u.records, of):
			log.Warn("windows drop many late records, which Late can keep. Possible causes: out-of-order records from the producer (a longer Grace accepts them), "+
				"a producer that lags behind another (see MaxTaskIdle), or a record with a timestamp in the future (see MaxAhead)",
				"step", d.Node, "dropped", u.records, "of", of, "most_are_late_by_less_than", u.lateness.Most())
		case now.Sub(u.since) < warnInterval:
			continue // too few for a warning so far, but more may follow
		default:
			u.records, u.lateness = 0, task.Lateness{}
			continue
		}
		*u = pendingDrops{count: u.count, logged: now}
	}
	for _, t := range l.counts {
		t.lastSeen = t.records.Load()
	}
}
