// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/state"
)

const (
	// copyEvery is the time between two looks of a standby for new records. An instance with more than a
	// hundred standbys looks less often, so that its brokers get a hundred questions per second at most.
	copyEvery     = time.Second
	copyEveryEach = 10 * time.Millisecond
	// readTimeout bounds one fetch of a standby: tasks that are restored may wait for its place.
	readTimeout = 30 * time.Second

	// A warm-up that has caught up has the group rebalance. If the task does not move, it tries again after
	// firstProbe, and after twice the time each time, up to probingInterval. Kafka Streams' probing.rebalance.interval.ms
	// is probingInterval.
	firstProbe      = 10 * time.Second
	probingInterval = 10 * time.Minute
	// probeGap is the shortest time between two rebalances that an instance asks for: warm-ups that catch up
	// together share one.
	probeGap = 5 * time.Second
)

// standbys are the copies of tasks' states that this instance keeps up to date from the changelogs while other
// instances run the tasks. The group's leader says which. Its fields are guarded by App.mu.
type standbys struct {
	app  *App
	ctx  context.Context // its end ends the copying
	stop context.CancelFunc
	// reads has room for the standbys that may fetch at a time. Each of them also takes one of App.restores, so
	// that the memory for reading changelogs is bounded; half of those are left to tasks that somebody waits for.
	reads chan struct{}

	wanted     map[assign.TaskID]bool // by the last assignment; true: a warm-up
	rebalanced time.Time              // when the last rebalance was, or was asked for
	asked      time.Time              // when this instance has asked for one
	of         map[assign.TaskID]*standby
}

// A standby is one copy. Its goroutine owns the stores until done is closed.
type standby struct {
	all   *standbys
	slot  *slot         // holds the stores; the group and the workers do not know of it
	after chan struct{} // closed when the task's own stores are closed; may be nil
	done  chan struct{}
	warm  bool // the task moves here once the copy has caught up; guarded by App.mu
	taken bool // by the task, which goes on with the stores; guarded by App.mu

	end     int64 // sum of the ends of the changelogs, -1: not known yet; guarded by App.mu
	probeAt time.Time
	probes  time.Duration // the last wait between two probes

	// Its goroutine's own.
	open    bool // all stores are, and fit to their changelogs
	began   time.Time
	first   int64      // the position at which it began
	caught  bool       // it has been up to date since it began
	logs    []follower // one for each store
	changes []state.Change
}

// A follower is how a standby reads the changelog of one store.
type follower struct {
	store  state.Core
	part   kafkaio.Partition
	reader kafkaio.Reader // used as long as all goes well: a new one looks for the leader
	epoch  int32          // the leader epoch in which the log was last known to hold what was read
}

func newStandbys(a *App) *standbys {
	b := &standbys{app: a, reads: make(chan struct{}, max(1, a.cfg.Restorers/2)), of: map[assign.TaskID]*standby{}}
	b.ctx, b.stop = context.WithCancel(a.hard)
	return b
}

// setWanted notes which copies the leader wants. They begin and end with update, once it is known which tasks run here.
func (b *standbys) setWanted(told assign.Assignment) {
	b.app.mu.Lock()
	defer b.app.mu.Unlock()
	b.wanted, b.rebalanced = map[assign.TaskID]bool{}, time.Now()
	for _, id := range told.Standby {
		b.wanted[id] = false
	}
	for _, id := range told.Warmup {
		b.wanted[id] = true
	}
}

// update begins the copies that are wanted and ends the others, but for those that a task of this instance will take
// over. Under App.mu.
func (b *standbys) update() {
	if b.app.closing || b.ctx.Err() != nil {
		return
	}
	for id, c := range b.of {
		warm, wanted := b.wanted[id]
		if !wanted && b.app.slots[id] == nil {
			c.slot.cancel()
		}
		c.warm = warm
	}
	for id, warm := range b.wanted {
		if b.of[id] == nil && b.app.slots[id] == nil {
			b.add(id, warm)
		}
	}
}

func (b *standbys) add(id assign.TaskID, warm bool) {
	i := slices.IndexFunc(b.app.plan.Subs, func(s *plan.Sub) bool { return s.Name == id.Sub })
	if i < 0 || len(b.app.plan.Subs[i].Stores) == 0 { // the leader runs another version
		return
	}
	c := &standby{all: b, warm: warm, after: b.app.ended[id], done: make(chan struct{}), end: -1}
	c.slot = &slot{id: id, sub: b.app.plan.Subs[i], stores: taskstore.NewSet(&b.app.stores, id, b.app.plan.Subs[i])}
	c.slot.ctx, c.slot.cancel = context.WithCancel(b.ctx)
	b.of[id] = c
	b.app.wg.Go(c.run)
}

// handOver gives the open stores of a standby to the task. false: there is none, or it is not far enough; nobody has
// the task's folder open then.
func (b *standbys) handOver(s *slot) bool {
	b.app.mu.Lock()
	c := b.of[s.id]
	if c != nil && c.after == s.closed { // it follows this slot, which is ending
		c = nil
	}
	if c != nil {
		c.taken = true
		c.slot.cancel()
	}
	b.app.mu.Unlock()
	if c == nil {
		return false
	}
	<-c.done
	if !c.open {
		return false
	}
	s.stores.Adopt(c.slot.stores)
	b.app.log.Debug("a task goes on with the stores of its standby", "task", s.id)
	return true
}

// position is how far the copy of a task is that this instance has, -1 if that is not known. Under App.mu.
func (b *standbys) position(id assign.TaskID) int64 {
	if c := b.of[id]; c != nil && c.slot.stores.Position() >= 0 {
		return c.slot.stores.Position()
	}
	if at, ok := b.app.dormant[id]; ok {
		return at
	}
	return -1
}

// progress lists the standbys in order of their tasks. Under App.mu.
func (b *standbys) progress() []StandbyProgress {
	var all []StandbyProgress
	for id, c := range b.of {
		all = append(all, StandbyProgress{ID: id, WarmUp: c.warm, Position: c.slot.stores.Position(), End: c.end})
	}
	slices.SortFunc(all, func(x, y StandbyProgress) int { return compareID(x.ID, y.ID) })
	return all
}

func (c *standby) run() {
	a, s := c.all.app, c.slot
	defer c.finish()
	if c.after != nil {
		select {
		case <-c.after:
		case <-s.ctx.Done():
			return
		}
	}
	for try := 1; ; try++ {
		err := c.follow()
		if err == nil {
			return
		}
		c.open = false
		if cerr := s.stores.Close(s.discarded); cerr != nil {
			a.log.Debug("close the stores of a standby that has failed", "task", s.id, "err", cerr)
		}
		rebuild, ok := errors.AsType[*taskstore.RebuildError](err)
		if ok {
			err = a.cfg.Stores.SetAside(a.stores.TaskDir(s.id), rebuild.Cause)
		}
		if ok && err == nil {
			a.log.Warn("a standby is set aside and rebuilt from the changelogs", "task", s.id, "cause", rebuild.Cause)
		} else if s.ctx.Err() == nil {
			a.log.Warn("a standby can't be kept up to date", "task", s.id, "again", retryable(err), "err", err)
		}
		if !retryable(err) {
			<-s.ctx.Done()
		}
		if restartBackoff.Wait(s.ctx, try) != nil {
			return
		}
	}
}

// finish closes the stores, unless the task takes them over.
func (c *standby) finish() {
	a, s := c.all.app, c.slot
	a.mu.Lock()
	taken := c.taken && c.open
	a.mu.Unlock()
	if !taken {
		if c.open && c.caught {
			c.confirm()
		}
		c.open = false
		if err := s.stores.Close(s.discarded); err != nil {
			a.log.Warn("a standby was not closed well: what is missing is read again later", "task", s.id, "err", err)
		}
		a.noteDormant(s)
		a.wakeWaiting()
	}
	a.mu.Lock()
	delete(c.all.of, s.id)
	if !c.taken { // it may be wanted again by now
		c.all.update()
	}
	a.mu.Unlock()
	close(c.done)
}

// confirm writes down when the standby was up to date, which can be long after the last record. By that time the next
// one to open the stores tells whether compaction may have removed tombstones that they lack.
func (c *standby) confirm() {
	for _, o := range c.slot.stores.All {
		if err := o.Core.Restore(nil, o.Header); err != nil {
			c.all.app.log.Debug("confirm a standby", "task", c.slot.id, "err", err)
		}
	}
}

// follow opens the stores and reads their changelogs until the standby is ended, which is no error.
func (c *standby) follow() error {
	a, s := c.all.app, c.slot
	if err := c.openStores(); err != nil || !c.open {
		return err
	}
	a.mu.Lock()
	say := a.log.With("task", s.id, "warm-up", c.warm)
	a.mu.Unlock()
	c.began, c.first, c.caught = time.Now(), s.stores.Position(), false
	var logs []kafkaio.Partition
	for _, l := range c.logs {
		logs = append(logs, l.part)
	}
	say.Info("a standby of a task begins", "position", c.first)
	for {
		ends, err := a.cluster.Ends(s.ctx, logs)
		if s.ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("look for the ends of changelogs: %w", err)
		}
		end := int64(0)
		for _, at := range ends {
			end += at.Offset
		}
		a.mu.Lock()
		c.end = end
		a.mu.Unlock()
		for i := range c.logs {
			err := c.fits(i, ends[logs[i]])
			if err == nil {
				err = c.readUpTo(i, ends[logs[i]].Offset)
			}
			if err != nil {
				return err
			}
		}
		if s.ctx.Err() != nil {
			return nil
		}
		lag := end - s.stores.Position()
		if lag <= 0 && !c.caught {
			c.caught = true
			say.Info("a standby of a task has caught up", "records", s.stores.Position()-c.first, "took", time.Since(c.began))
		}
		c.probe(lag)
		if err := c.boundLag(time.Now()); err != nil {
			return err
		}
		if backoff.Sleep(s.ctx, c.all.interval()) != nil {
			return nil
		}
	}
}

// interval is the time between two looks of a standby.
func (b *standbys) interval() time.Duration {
	b.app.mu.Lock()
	defer b.app.mu.Unlock()
	return max(copyEvery, time.Duration(len(b.of))*copyEveryEach)
}

// openStores opens the stores from the task's folder. It leaves c.open false if the standby was ended meanwhile.
func (c *standby) openStores() error {
	a, s := c.all.app, c.slot
	if err := s.stores.Open(); err != nil {
		return err
	}
	c.logs = make([]follower, len(s.stores.All))
	var logs []kafkaio.Partition
	for i, o := range s.stores.All {
		c.logs[i] = follower{store: c.slot.stores.All[i].Core, part: o.Partition(), epoch: state.NoEpoch}
		logs = append(logs, c.logs[i].part)
	}
	ranges, err := a.cluster.Ranges(s.ctx, logs)
	if err == nil {
		c.expire() // after the ranges: the front of a changelog is deleted after a commit
	}
	for i, o := range s.stores.All {
		if err == nil {
			err = s.stores.LocateStore(s.ctx, o, ranges[logs[i]], s.origins)
		}
		o.FromStandby, o.Flushed = true, time.Now()
	}
	if s.ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return err
	}
	s.stores.NotePosition()
	c.open = true
	return nil
}

// fits checks a changelog whose leader has changed, or that ends before what was read of it: a leader that was not in
// sync may have cut it.
func (c *standby) fits(i int, end kafkaio.Position) error {
	s, o, l := c.slot, c.slot.stores.All[i], &c.logs[i]
	if end.Epoch == l.epoch && o.Header.Position <= end.Offset {
		return nil
	}
	cause, err := taskstore.NewValidator(c.all.app.cluster).Diverged(s.ctx, o.Header)
	if s.ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check the changelog of store %q: %w", o.Name(), err)
	}
	if cause != "" {
		return &taskstore.RebuildError{Cause: fmt.Sprintf("store %q: %s", o.Name(), cause)}
	}
	l.epoch = end.Epoch
	return nil
}

// readUpTo brings a store up to an end of its changelog, or until the standby is ended.
func (c *standby) readUpTo(i int, end int64) error {
	a, s := c.all.app, c.slot
	o := s.stores.All[i]
	for o.Header.Position < end && s.ctx.Err() == nil {
		if a.memory.budget.Full() { // tasks that run come first
			if err := c.unload(); err != nil {
				return err
			}
			_ = backoff.Sleep(s.ctx, copyEvery)
			if a.memory.budget.Full() {
				return nil
			}
		}
		if read, err := c.read(i); err != nil || !read {
			return err
		}
	}
	o.Header.AppliedAt = time.Now().UnixMilli()
	c.changes = nil
	return nil
}

// read fetches once from a changelog. false: nothing came in time, or the standby is ended.
func (c *standby) read(i int) (bool, error) {
	a, s := c.all.app, c.slot
	for _, room := range []chan struct{}{c.all.reads, a.restores} {
		select {
		case room <- struct{}{}:
			defer func() { <-room }()
		case <-s.ctx.Done():
			return false, nil
		}
	}
	o, l := s.stores.All[i], &c.logs[i]
	if l.reader == nil {
		l.reader = a.cluster.Read(l.part, o.Header.ChangelogID, o.Header.Position, math.MaxInt64)
	}
	ctx, cancel := context.WithTimeout(s.ctx, readTimeout)
	defer cancel()
	recs, next, err := l.reader.Next(ctx)
	if err != nil {
		l.reader = nil
		if _, ok := errors.AsType[*kafkaio.OutOfRangeError](err); ok {
			return true, c.overtaken(i, err)
		}
		if ctx.Err() != nil {
			return false, nil
		}
		return false, fmt.Errorf("read the changelog of store %q: %w", o.Name(), err)
	}
	if c.changes, err = o.Apply(c.changes, recs, next); err != nil {
		return false, err
	}
	clear(c.changes) // they and the header refer to the memory of the fetch
	o.ReleaseRecords()
	s.stores.NotePosition()
	return true, nil
}

// probe has the group rebalance if the task may move here now. It also does so if there was no rebalance for a long time:
// a standby that is no warm-up may have caught up, whose task can move as well.
func (c *standby) probe(lag int64) {
	a, b, now := c.all.app, c.all, time.Now()
	a.mu.Lock()
	ready := lag <= a.cfg.AcceptableLag && !now.Before(c.probeAt)
	ask := c.warm && a.slots[c.slot.id] == nil && now.Sub(b.asked) >= probeGap && (ready || now.Sub(b.rebalanced) >= probingInterval)
	if ask {
		b.asked, b.rebalanced = now, now
	}
	if ask && ready {
		c.probes = min(max(2*c.probes, firstProbe), probingInterval)
		c.probeAt = now.Add(c.probes)
	}
	a.mu.Unlock()
	if ask {
		a.log.Debug("the group is asked to move a task", "task", c.slot.id, "lag", lag)
		a.member.Rebalance()
	}
}

// StandbyProgress is how far the copy of a task's state is that an instance keeps while another one runs the task.
type StandbyProgress struct {
	ID     assign.TaskID
	WarmUp bool // the task moves here once the copy has caught up
	// Position and End are offsets of the task's changelogs, summed up: what is read, and what there is. -1: not
	// known yet.
	Position, End int64
}

// Lag is the number of offsets that are not read yet, 0 if it is not known.
func (p StandbyProgress) Lag() int64 {
	if p.Position < 0 || p.End < 0 {
		return 0
	}
	return max(0, p.End-p.Position)
}
