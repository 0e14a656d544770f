// SPDX-License-Identifier: Apache-2.0

package savepoint

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/internal/sys/parallel"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// Once the application goes on after the cut, compaction may remove any record before the cut, and the application
// purges and trims its topics. So everything is copied before that. To keep the pause short, the logs are copied in
// rounds while the application runs, each round with the records that came during the previous one. Only the last round
// needs the pause. A record that disappears between two rounds was processed, has expired, or was replaced by one that
// a later round reads.

var (
	// ErrNotSteady reports that the application cannot stand still now, but may soon.
	ErrNotSteady = errors.New("the application does not stand still")
	// ErrNoLayout reports that an application has not described itself in the cluster.
	ErrNoLayout = errors.New("the cluster has no layout of the application")
	// ErrOlderRelease reports that an application is built with a release without savepoints.
	ErrOlderRelease = errors.New("is built with a release that has no savepoints")
)

const (
	// copiesAtOnce is how many partitions are read concurrently.
	copiesAtOnce = 8
	// The pause begins after a round that took less than shortRound, or after maxRounds.
	shortRound, maxRounds = 200 * time.Millisecond, 8
	// retryAfter is the wait after ErrNotSteady.
	retryAfter = time.Second
)

// Options configures [Take].
type Options struct {
	// Pause calls cut while the application has committed all its work and does no more. It fails if that did not hold
	// during the whole call.
	Pause func(ctx context.Context, cut func(context.Context) error) error
	// Patience is how long Pause is tried again after [ErrNotSteady].
	Patience time.Duration
	// Progress is called after each round, with the number of records that were copied so far.
	Progress func(records int64)
}

// A taker is one run of Take.
type taker struct {
	*Savepoint
	Options
	cluster *topicadmin.Cluster
	copies  []*partitionCopy
	records atomic.Int64
}

// A partitionCopy is the state of copying one partition.
type partitionCopy struct {
	*Partition
	topic *Topic
	id    kafkaio.Partition
	next  int64 // the files have all records before this offset
	own   File  // the file of this run, which follows Partition.Files
}

// Take writes a savepoint of the cluster's application into the directory of a snapshot. It replaces the savepoint that
// is there, which stays intact if Take fails. The caller must keep other writers out of the directory.
func Take(ctx context.Context, c *topicadmin.Cluster, dir string, o Options) (_ *Savepoint, err error) {
	own, err := path(dir, c.App())
	if err != nil {
		return nil, err
	}
	s, err := survey(ctx, c)
	if err != nil {
		return nil, err
	}
	s.dir = own
	if err := os.MkdirAll(own, vfs.PrivateDir); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, removeUnused(dir, s.Application)) }()
	t := newTaker(s, c, o)
	if previous, err := Open(dir, s.Application); err == nil {
		if err := t.reuse(ctx, previous); err != nil {
			return nil, err
		}
	}
	if err := t.copyAndCut(ctx); err != nil {
		return nil, err
	}
	if err := cmp.Or(t.checkOffsets(), t.findWitnesses(ctx), t.syncFiles()); err != nil {
		return nil, err
	}
	return s, s.publish()
}

func newTaker(s *Savepoint, c *topicadmin.Cluster, o Options) *taker {
	t, run := &taker{Savepoint: s, Options: o, cluster: c}, strings.ToLower(rand.Text()[:8])
	for _, topic := range s.Topics {
		if !topic.Whole && topic.Role != Repartition && topic.Role != ReadBack {
			continue
		}
		for n, id := range topic.Parts() {
			topic.Partitions[n].Epoch = -1
			file := File{Name: fmt.Sprintf("%s-%d.sz", run, len(t.copies))}
			t.copies = append(t.copies, &partitionCopy{Partition: &topic.Partitions[n], topic: topic, id: id, own: file})
		}
	}
	return t
}

func (t *taker) copyAndCut(ctx context.Context) error {
	var first time.Time
	for {
		if err := t.catchUp(ctx); err != nil {
			return err
		}
		first = cmp.Or(first, time.Now())
		err := t.Pause(ctx, t.cut)
		if !errors.Is(err, ErrNotSteady) || time.Since(first) >= t.Patience {
			return err
		}
		if err := backoff.Sleep(ctx, retryAfter); err != nil {
			return err
		}
	}
}

// catchUp copies the logs of an application that may be running, until little is left.
func (t *taker) catchUp(ctx context.Context) error {
	var parts []kafkaio.Partition
	for _, c := range t.copies {
		parts = append(parts, c.id)
	}
	for range maxRounds {
		began := time.Now()
		committed, err := t.cluster.Kafka.LastCommitted(ctx, t.parts(Role.IsRead))
		if err != nil {
			return err
		}
		ranges, err := t.cluster.Kafka.Ranges(ctx, parts)
		if err != nil {
			return err
		}
		if _, err := t.round(ctx, moment{committed, ranges}); err != nil || time.Since(began) < shortRound {
			return err
		}
	}
	return nil
}

// cut copies the rest while the application stands still. The brokers may still be writing the markers of the last
// transactions, so it repeats until nothing has changed during a round.
func (t *taker) cut(ctx context.Context) error {
	now, err := t.look(ctx)
	if err != nil {
		return err
	}
	for {
		before := now
		complete, err := t.round(ctx, before)
		if err != nil {
			return err
		}
		if now, err = t.look(ctx); err != nil {
			return err
		}
		if !maps.Equal(before.committed, now.committed) {
			return fmt.Errorf("%w: it has committed during the cut", ErrNotSteady)
		}
		grown := func(p kafkaio.Partition) bool { return before.ranges[p].End != now.ranges[p].End }
		if complete && !slices.ContainsFunc(t.parts(Role.IsInternal), grown) { // outputs may have other writers
			t.Time = time.Now().UTC().Truncate(time.Millisecond)
			return t.checkUnchanged(ctx)
		}
	}
}

// A moment holds the committed offsets and the ranges of logs.
type moment struct {
	committed map[kafkaio.Partition]kafkaio.Position
	ranges    map[kafkaio.Partition]kafkaio.Range
}

// look returns the present moment, once the open transactions have ended.
func (t *taker) look(ctx context.Context) (m moment, err error) {
	written := t.parts(func(r Role) bool { return r != Input })
	if m.committed, err = t.cluster.Kafka.Committed(ctx, t.parts(Role.IsRead)); err != nil {
		return m, err
	}
	if _, err := t.cluster.Kafka.Settled(ctx, written, nil); err != nil {
		return m, err
	}
	m.ranges, err = t.cluster.Kafka.Ranges(ctx, t.parts(anyRole))
	return m, err
}

func anyRole(Role) bool { return true }

// parts lists the partitions of the topics that have certain roles.
func (s *Savepoint) parts(has func(Role) bool) (all []kafkaio.Partition) {
	for _, t := range s.Topics {
		if has(t.Role) {
			all = append(all, t.Parts()...)
		}
	}
	return all
}

// round makes the savepoint describe a moment, and copies the missing records. It reports false if some were deleted
// while it read them.
func (t *taker) round(ctx context.Context, m moment) (complete bool, _ error) {
	for _, topic := range t.Topics {
		for n, id := range topic.Parts() {
			p := &topic.Partitions[n]
			p.Start, p.End, p.Committed = m.ranges[id].Start, m.ranges[id].End, nil
			if at, ok := m.committed[id]; ok {
				p.Committed = &Offset{at.Offset, at.Epoch, at.Metadata}
			}
		}
	}
	var overtaken atomic.Bool
	err := parallel.UntilError(ctx, len(t.copies), copiesAtOnce, func(ctx context.Context, i int) error {
		err := t.copy(ctx, t.copies[i])
		if _, ok := errors.AsType[*kafkaio.OutOfRangeError](err); ok {
			overtaken.Store(true)
			return nil
		}
		return err
	})
	t.Progress(t.records.Load())
	return !overtaken.Load(), err
}

// copy appends the missing records of a partition to its file.
func (t *taker) copy(ctx context.Context, c *partitionCopy) (err error) {
	from := c.Start
	if !c.topic.Whole {
		from = max(from, c.origin().Offset)
	}
	if c.next <= from || c.next > c.End { // nothing that was copied is needed, or the log was truncated
		c.next, c.Files, c.own = from, nil, File{Name: c.own.Name}
		if err := os.RemoveAll(filepath.Join(t.dir, c.own.Name)); err != nil {
			return err
		}
	}
	if c.next >= c.End {
		return nil
	}
	w, err := appendTo(t.dir, &c.own)
	if err != nil {
		return err
	}
	defer func() {
		if failed := w.close(); failed != nil {
			err = failed
		}
	}()
	for log := t.cluster.Kafka.Read(c.id, c.topic.ID, c.next, c.End); ; {
		records, next, err := log.Next(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		for i := 0; err == nil && i < len(records); i++ {
			err = w.write(&records[i])
		}
		if err != nil {
			return err
		}
		c.next, c.Epoch = min(next.Offset, c.End), next.Epoch
		t.records.Add(int64(len(records)))
	}
}

// checkUnchanged fails if the application has other topics than at the survey.
func (t *taker) checkUnchanged(ctx context.Context) error {
	app := t.Application
	names := append(t.Names(anyRole), plan.LayoutTopic(app), plan.RescaleTopic(app), layout.RestoreTopic(app))
	found, err := t.cluster.Kafka.Topics(ctx, names...)
	if err != nil {
		return err
	}
	now, err := readLayout(ctx, t.cluster, found)
	if err != nil {
		return err
	}
	differs := func(was *Topic) bool {
		return found[was.Name].ID != was.ID || int(found[was.Name].Partitions) != len(was.Partitions)
	}
	if !now.Equal(t.Layout) || slices.ContainsFunc(t.Topics, differs) {
		return fmt.Errorf("the topics or the version of application %s have changed during the snapshot: take it again", app)
	}
	return nil
}

// checkOffsets fails if it is unknown which input the stores reflect.
func (t *taker) checkOffsets() error {
	for _, topic := range t.Topics {
		n := slices.IndexFunc(topic.Partitions, func(p Partition) bool { return p.Committed == nil })
		if n >= 0 && t.Layout.Group(topic.Name) != nil {
			return fmt.Errorf("the group has no offset of %s-%d: start the application, so that it commits one", topic.Name, n)
		}
	}
	return nil
}

// findWitnesses notes a record of each input without a topic id, by which a recreated topic can be recognized.
func (t *taker) findWitnesses(ctx context.Context) error {
	for _, topic := range t.Topics {
		for n, id := range topic.Parts() {
			p := &topic.Partitions[n]
			if topic.Role.IsInternal() || topic.ID != [16]byte{} || p.Committed == nil || p.Committed.Offset == 0 {
				continue
			}
			found, err := t.cluster.Kafka.Find(ctx, id, p.Committed.Offset-1)
			if err != nil {
				return err
			}
			if found.Status == topicidentity.Present {
				p.Witness = found.Record
			}
		}
	}
	return nil
}

// syncFiles makes the files of this run durable, and adds them to their partitions.
func (t *taker) syncFiles() error {
	for _, c := range t.copies {
		if c.own.Size == 0 {
			continue
		}
		file, err := os.OpenFile(filepath.Join(t.dir, c.own.Name), os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(file.Sync(), file.Close()); err != nil {
			return err
		}
		c.Files = append(slices.Clip(c.Files), c.own)
	}
	return nil
}
