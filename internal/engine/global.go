// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/internal/sys/parallel"
	"github.com/millrace/millrace/state"
)

// An updater begins a round when fetched records wait for one, and otherwise after globalPoll. globalRest always passes
// between two rounds: each has a request per partition with news, so a steady flow would keep a processor busy.
const (
	globalPoll = 100 * time.Millisecond
	globalRest = 20 * time.Millisecond
)

// A global is what keeps the global stores of one topic up to date: it reads all
// partitions, and commits each batch, so that tasks see it in the committed view. It
// belongs to one goroutine: control until it has caught up, then its own.
//
// There is no changelog: the topic is it. How far the stores are is noted when they
// were made durable, in a store of positions beside them, so that it is never ahead of
// them. What is read again after a crash is put again.
type global struct {
	app    *App
	sub    *plan.Sub
	task   *task.Task
	db     state.DB
	stores []state.Core
	part   *Part               // for queries
	noted  *state.KeyValueCore // a state.Header for each partition
	parts  []*globalPart
	wake   chan struct{} // capacity 1: fetched records wait for a round

	failures failureLog

	unnoted bool // something was read since the last note
	notedAt time.Time

	lane   kafkaio.Producer // for dead letters; nil before the first one
	buried bool             // one was sent, and is not known to be there
}

// A globalPart is a partition of a global store's topic.
type globalPart struct {
	kafkaio.Partition
	position, end atomic.Int64
	reader        kafkaio.Reader       // at position; kept as long as all goes well, because a new one looks for the leader
	epoch         int32                // leader epoch of the last record that was read
	leads         int32                // that of the leader, when its log was last seen to hold what was read
	last          topicidentity.Record // of the last record that was read, if the topic has no id
	cut           bool                 // it was read again from the start, and the stores may have rows that no log has
}

// openGlobals opens the global stores and reads their topics to where they end now.
func (a *App) openGlobals(ctx context.Context) error {
	for _, sub := range a.plan.Globals {
		g := &global{app: a, sub: sub, wake: make(chan struct{}, 1)}
		g.addPartitions()
		a.mu.Lock()
		a.globals = append(a.globals, g)
		a.mu.Unlock()
		began := time.Now()
		err := g.open(ctx)
		if err == nil {
			err = g.update(ctx)
		}
		if err == nil {
			err = g.note()
		}
		if err != nil {
			return fmt.Errorf("global table of topic %q: %w", sub.Name, err)
		}
		g.part = a.serve(assign.TaskID{Sub: sub.Name, Partition: wholeTopic}, nil, g.stores)
		a.log.Debug("global table is up to date", "topic", sub.Name, "took", time.Since(began))
	}
	return nil
}

// addPartitions adds the partitions that the topic has gained. They are read from offset 0.
func (g *global) addPartitions() {
	for n := int32(len(g.parts)); n < g.app.topics.Load().Topics[g.sub.Name].Partitions; n++ {
		g.app.mu.Lock() // for Progress
		g.parts = append(g.parts, &globalPart{Partition: kafkaio.Partition{Topic: g.sub.Name, Num: n}, epoch: state.NoEpoch})
		g.app.mu.Unlock()
	}
}

// globalStore gives a global store by name.
func (a *App) globalStore(name string) state.Core {
	for _, g := range a.globals {
		if s := g.task.Store(name); s != nil {
			return s
		}
	}
	return nil
}

// closeGlobals closes the global stores, when no task and no updater runs any more.
func (a *App) closeGlobals() {
	for _, g := range a.globals {
		g.part.end()
		g.failures.tell(a.log, time.Now(), true)
		var err error
		if g.task != nil && a.Err() == nil {
			err = g.note()
		}
		if err = errors.Join(err, g.close()); err != nil {
			a.log.Warn("a global table was not closed well: what is missing is read again", "topic", g.sub.Name, "err", err)
		}
	}
}

// run reads on until ctx ends. A failure ends the App.
func (g *global) run(ctx context.Context) {
	for ctx.Err() == nil {
		for _, o := range g.stores {
			o.Trim()
		}
		g.addPartitions()
		err := g.updateForJoins(ctx)
		if err == nil {
			err = g.punctuate()
		}
		if err == nil && time.Since(g.notedAt) >= g.app.cfg.BaseLagTime {
			err = g.note()
		}
		if err != nil {
			if ctx.Err() == nil {
				g.app.fail(fmt.Errorf("global table of topic %q: %w", g.sub.Name, err))
			}
			return
		}
		_ = backoff.Sleep(ctx, globalRest) // the loop's condition tells
		select {
		case <-g.wake:
		case <-time.After(globalPoll - globalRest):
		case <-ctx.Done():
		}
	}
}

// update reads all partitions to where they end when it begins.
func (g *global) update(ctx context.Context) error {
	parts := make([]kafkaio.Partition, len(g.parts))
	for i, p := range g.parts {
		parts[i] = p.Partition
	}
	ends, err := g.app.cluster.Ends(ctx, parts)
	if err != nil {
		return err
	}
	if err := g.compare(ctx, ends); err != nil {
		return err
	}
	return g.readAll(ctx, slices.DeleteFunc(slices.Clone(g.parts), func(p *globalPart) bool {
		_, ok := ends[p.Partition]
		return !ok || p.position.Load() >= p.end.Load()
	}))
}

// readAll reads partitions up to their ends, or a little further.
func (g *global) readAll(ctx context.Context, parts []*globalPart) error {
	reads := taskstore.ReadAheadQueue{
		Count: len(parts), Offsets: func(i int) int64 { return parts[i].end.Load() - parts[i].position.Load() },
		Open: func(i int) *taskstore.ReadAhead {
			p := parts[i]
			if p.reader == nil {
				p.reader = g.app.cluster.Read(p.Partition, g.app.topics.Load().Topics[p.Topic].ID, p.position.Load(), math.MaxInt64)
			}
			return taskstore.NewReadAhead(ctx, &boundedReader{reader: p.reader, next: kafkaio.Position{Offset: p.position.Load()}, end: p.end.Load()})
		},
	}
	defer reads.Close()
	for _, p := range parts {
		err := g.read(ctx, p, reads.Next())
		if gone, ok := errors.AsType[*kafkaio.OutOfRangeError](err); ok {
			err = g.again(ctx, p, gone.Error())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// compare notes the ends of the partitions, and finds out whether their logs still have what was read of them.
func (g *global) compare(ctx context.Context, ends map[kafkaio.Partition]kafkaio.Position) error {
	var unsure []*globalPart
	for _, p := range g.parts {
		if end, ok := ends[p.Partition]; ok {
			p.end.Store(end.Offset)
			if p.position.Load() > end.Offset || end.Epoch != p.leads && p.epoch != state.NoEpoch {
				unsure = append(unsure, p)
			}
		}
	}
	causes, err := checkAll(ctx, unsure, func(ctx context.Context, p *globalPart) (string, error) {
		at, end := p.position.Load(), p.end.Load()
		if at > end {
			return fmt.Sprintf("it ends at offset %d, and was read up to %d", end, at), nil
		}
		have := state.Header{Changelog: p.Topic, Partition: p.Num, LeaderEpoch: p.epoch, Position: at}
		return taskstore.NewValidator(g.app.cluster).Diverged(ctx, have)
	})
	for i := 0; i < len(unsure) && err == nil; i++ {
		p := unsure[i]
		if p.leads = ends[p.Partition].Epoch; causes[i] != "" {
			err = g.again(ctx, p, causes[i])
		}
	}
	return err
}

// again has a partition read from the start of its log. Rows whose records are not in the log any more
// stay until the next start, which rebuilds the stores.
func (g *global) again(ctx context.Context, p *globalPart, cause string) error {
	ranges, err := g.app.cluster.Ranges(ctx, []kafkaio.Partition{p.Partition})
	if err != nil {
		return err
	}
	g.app.log.Warn("a partition of a global table is read again from the start of its log", "topic", p.Topic, "partition", p.Num, "cause", cause)
	p.position.Store(ranges[p.Partition].Start)
	p.reader, p.epoch, p.cut, g.unnoted = nil, state.NoEpoch, true, true
	return nil
}

// read applies what r reads of a partition, and closes r. After an error, it is read again from its start or not at all.
func (g *global) read(ctx context.Context, p *globalPart, r *taskstore.ReadAhead) error {
	defer r.Close()
	for end := p.end.Load(); p.position.Load() < end; {
		recs, next, err := r.Next(ctx)
		if err != nil {
			return err
		}
		if err := g.awaitSchemas(ctx, recs); err != nil {
			return err
		}
		if len(recs) > 0 {
			if !g.app.topics.Load().Topics[p.Topic].HasID() {
				p.last = kafkaio.WitnessOf(&recs[len(recs)-1])
				g.app.witnesses.note(p.Partition, p.last)
			}
			err := g.apply(recs)
			if err == nil {
				err = g.settle(ctx)
			}
			if err != nil {
				return fmt.Errorf("partition %d: %w", p.Num, err)
			}
		}
		p.end.Store(max(end, next.Offset))
		p.position.Store(next.Offset)
		if next.Epoch >= 0 {
			p.epoch = next.Epoch
		}
		g.unnoted = true
		if g.unflushed() >= g.app.cfg.BaseLagBytes {
			if err := g.note(); err != nil {
				return err
			}
		}
	}
	return nil
}

// apply puts records into the stores, where tasks see them when it returns.
func (g *global) apply(recs []plan.Raw) error {
	if err := g.task.Process(g.sub.Name, recs); err != nil {
		return err
	}
	return g.commit()
}

// punctuate runs what is due by the wall clock: an expiry looks for rows without a timer.
func (g *global) punctuate() error {
	ran, err := g.task.Punctuate(time.Now().UnixMilli())
	if err != nil || !ran {
		return err
	}
	g.unnoted = true
	return g.commit()
}

func (g *global) commit() error {
	sealed, err := g.task.Seal()
	if err != nil {
		return err
	}
	return g.task.Commit(sealed, func(s state.Core) state.Header { return g.header(s) })
}

// settle waits until dead letters are acknowledged: the position behind their records
// must not be noted before.
func (g *global) settle(ctx context.Context) error {
	if !g.buried {
		return nil
	}
	err := kafkaio.Acknowledged(ctx, g.lane)
	g.buried = err != nil
	return err
}

func (g *global) unflushed() (bytes int64) {
	for _, o := range g.stores {
		bytes += o.Unflushed()
	}
	return bytes
}

// note makes the stores durable, and then how far they are.
func (g *global) note() error {
	g.notedAt = time.Now()
	if !g.unnoted {
		return nil
	}
	for _, o := range g.stores {
		if err := o.Flush(); err != nil {
			return fmt.Errorf("flush store %q: %w", o.Name(), err)
		}
	}
	for _, p := range g.parts {
		h := g.place(p)
		h.Position, h.LeaderEpoch, h.AppliedAt = p.position.Load(), p.epoch, g.notedAt.UnixMilli()
		h.LastOffset, h.LastSum = p.last.Offset, p.last.Sum
		if p.cut {
			h.Position = -1 // nowhere in the log
		}
		if err := state.Typed[*state.KeyValueStore[int32, []byte]](g.noted).Put(p.Num, h.Append(nil), 0); err != nil {
			return err
		}
	}
	l, err := g.noted.Seal()
	if err == nil {
		err = g.noted.Commit(l, state.Header{})
	}
	if err == nil {
		err = g.noted.Flush()
	}
	g.unnoted = err != nil
	return err
}

// deadOutputs are the outputs of what writes no topics but those of dead letters.
type deadOutputs struct{ g *global }

// Output implements [Outputs]. The lane is the global's own: it is opened when it is
// needed, which is hardly ever.
func (o deadOutputs) Output(topic string) plan.Output {
	g := o.g
	if g.lane == nil {
		g.lane = g.app.cluster.Producer()
	}
	send := g.app.output(func() kafkaio.Producer { return g.lane }, kafkaio.NewDest(topic, kafkaio.AnyPartition))
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		g.buried = true
		return send(key, value, timestamp, headers)
	}
}

// A boundedReader ends with the piece that reaches an offset. An ahead then takes nothing from a reader that is used again later.
type boundedReader struct {
	reader kafkaio.Reader
	next   kafkaio.Position
	end    int64
}

// Next implements [kafkaio.Reader].
func (b *boundedReader) Next(ctx context.Context) (recs []plan.Raw, _ kafkaio.Position, err error) {
	if b.next.Offset >= b.end {
		return nil, b.next, io.EOF
	}
	recs, b.next, err = b.reader.Next(ctx)
	return recs, b.next, err
}

// checksAtOnce is how many logs are checked at a time: each check is a few round trips.
const checksAtOnce = 16

// checkAll runs the checks of several logs side by side. It returns their causes, and the first error.
func checkAll[L any](ctx context.Context, logs []L, check func(context.Context, L) (cause string, err error)) ([]string, error) {
	causes := make([]string, len(logs))
	return causes, parallel.UntilError(ctx, len(logs), checksAtOnce, func(ctx context.Context, i int) (err error) {
		causes[i], err = check(ctx, logs[i])
		return err
	})
}
