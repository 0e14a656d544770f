// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// commitInterval is the age at which a transaction is committed by the next Mark.
const commitInterval = 100 * time.Millisecond

// An output is the [Output] that one call of a source's Read receives.
type output struct {
	r    *runner
	c    *Connector
	ctx  context.Context // stays alive after a stop request, for the last commit
	to   *positionWriter
	step Step
	dead deadLetters

	committed map[Part][]byte
	marked    map[Part][]byte // positions marked in the open transaction; a nil value deletes the position
	dests     map[string]*destination
	last      *destination
	record    Record // the current record; a field, to avoid an allocation per record

	began    time.Time // start of the open transaction, or zero if there is none
	now      int64     // the cached time for records without a timestamp; 0 if the clock must be read again
	sent     int64     // records in the open transaction
	unmarked bool      // something was sent since the last Mark
	failed   error
}

// runSource calls the source's Read once, and then commits or aborts the open transaction.
func (r *runner) runSource(ctx context.Context, c *Connector) error {
	if c.source.ExactlyOnce == "required" && r.w.cfg.AtLeastOnce {
		return errors.New("exactly.once.support is required, and the worker's guarantee is at-least-once")
	}
	o := &output{r: r, c: c, ctx: ctx, to: r.w.positionWriter(c.Name, r.task.Index), marked: map[Part][]byte{}, dests: map[string]*destination{}}
	o.dead = deadLetters{r: r, c: c, producer: o.to.producer}
	defer o.to.producer.Close()
	defer context.AfterFunc(ctx, o.to.producer.Close)()
	if err := o.open(); err != nil {
		return err
	}
	err := guarded(func() error { return c.Source.Read(r.ctx, r.newTask(o.reject), o) })
	if exhausted := err == nil && r.ctx.Err() == nil; exhausted || !o.unmarked {
		_ = o.Commit() // the error is stored in o.failed
	}
	if !o.began.IsZero() && !r.dropped() {
		o.to.abort(ctx, o.failed)
	}
	if kafkaio.ProducerFenced(o.failed) { // report the fencing, whatever error Read made of it
		return fmt.Errorf("another run of source %s has taken over, or a transaction has timed out: %w", c.Name, o.failed)
	}
	if o.failed == nil || errors.Is(err, o.failed) { // prefer Read's error, which may add the source's position
		return err
	}
	return o.failed
}

func (o *output) open() (err error) {
	if err := kafkaio.Compress(o.to.producer, o.c.source.codec()); err != nil {
		return err
	}
	if o.step, err = o.c.Steps(o.ctx); err != nil {
		return err
	}
	if o.committed, err = o.to.takeOver(o.r.ctx, o.r.def); err != nil {
		return err
	}
	// Create the topic now, so that consumers find it before its first record. A transform might choose another topic.
	if o.c.Topic != "" && len(o.c.settings.Transforms) == 0 {
		_, err = o.destination(o.c.Topic)
	}
	return err
}

// Position implements [Output].
func (o *output) Position(part Part, into any) (bool, error) {
	text, ok := o.committed[part]
	if !ok {
		return false, nil
	}
	if err := json.Unmarshal(text, into); err != nil {
		return false, fmt.Errorf("the position of %s is %s: %w", part, text, err)
	}
	return true, nil
}

// Send implements [Output].
func (o *output) Send(r Record) error {
	if o.failed != nil {
		return o.failed
	}
	o.begin()
	if r.Timestamp == 0 {
		if o.now == 0 || o.sent%1024 == 0 {
			o.now = time.Now().UnixMilli()
		}
		r.Timestamp = o.now
	}
	if r.Topic == "" {
		r.Topic = o.c.Topic
	}
	if len(o.c.stages) == 0 {
		return o.write(&r, &r)
	}
	o.record = r
	keep, err := o.step(&o.record)
	switch {
	case err != nil:
		return o.fail(o.dead.reject(o.ctx, r, atTransform, err))
	case !keep:
		o.r.filtered.Add(1)
		return nil
	}
	return o.write(&o.record, &r)
}

// write appends r, the record after the transforms, to the producer. If r's topic cannot accept r, write rejects the
// original record that the source sent.
func (o *output) write(r, original *Record) error {
	err := o.append(r)
	if err == nil {
		return nil
	}
	if errors.Is(err, errUnwritable) {
		err = o.dead.reject(o.ctx, *original, atBroker, err)
	}
	return o.fail(err)
}

// Rejections implements [RejectionCounter].
func (o *output) Rejections() int64 { return o.r.rejected.Load() }

func (o *output) begin() {
	if o.unmarked = true; o.began.IsZero() {
		o.began = time.Now()
	}
}

func (o *output) fail(err error) error {
	if o.failed == nil {
		o.failed = err
	}
	return o.failed
}

func (o *output) reject(r Record, cause error) error {
	if !o.c.settings.tolerates() {
		return o.dead.reject(o.ctx, r, atSource, cause)
	}
	o.begin()
	r.Topic = cmp.Or(r.Topic, o.c.Topic)
	return o.fail(o.dead.reject(o.ctx, r, atSource, cause))
}

func (o *output) append(r *Record) (err error) {
	d := o.last
	if d == nil || d.name != r.Topic {
		if d, err = o.destination(r.Topic); err != nil {
			return err
		}
		o.last = d
	}
	if err := d.fits(r); err != nil {
		return err
	}
	d.used = true
	o.sent++
	if r.Partition != Everywhere {
		return d.append(o.to.producer, r)
	}
	partitions, err := ensure(o.ctx, o.r.w.cluster, o.c.source.newTopic(d.name), o.r.log)
	for p := int32(0); p < partitions && err == nil; p++ {
		err = o.to.producer.Append(kafkaio.NewDest(d.name, p), r.Key, r.Value, r.Timestamp, r.Headers)
	}
	return err
}

func (o *output) destination(name string) (*destination, error) {
	if d := o.dests[name]; d != nil {
		return d, nil
	}
	if name == "" {
		return nil, errors.New("topic: it is required")
	}
	task := o.r.task.Index
	if o.c.source.Keyless == "spread" {
		task = -1
	}
	d, err := o.r.w.destination(o.ctx, o.c.source.newTopic(name), task)
	if err == nil {
		o.dests[name] = d
	}
	return d, err
}

// Mark implements [Output].
func (o *output) Mark(part Part, position any) error {
	if o.failed != nil {
		return o.failed
	}
	var text []byte
	if position != nil {
		var err error
		if text, err = json.Marshal(position); err != nil || text[0] != '{' {
			return o.fail(fmt.Errorf("the position of %s, a %T, is not a JSON object", part, position))
		}
	}
	o.begin()
	o.marked[part], o.unmarked, o.now = text, false, 0
	if time.Since(o.began) < commitInterval {
		return nil
	}
	return cmp.Or(o.Commit(), context.Cause(o.r.ctx))
}

// Commit implements [Output].
func (o *output) Commit() error {
	if o.failed != nil || o.began.IsZero() {
		return o.failed
	}
	for part, text := range o.marked {
		if string(text) == string(o.committed[part]) {
			delete(o.marked, part)
		}
	}
	if err := o.to.commit(o.ctx, o.marked); err != nil {
		return o.fail(err)
	}
	for part, text := range o.marked {
		if o.committed[part] = text; text == nil {
			delete(o.committed, part)
		}
	}
	used := map[string]bool{}
	for name, d := range o.dests {
		if d.used {
			used[name], d.used = true, false
		}
	}
	o.r.committed(o.sent, used)
	clear(o.marked)
	o.began, o.now, o.sent, o.unmarked = time.Time{}, 0, 0, false
	return nil
}
