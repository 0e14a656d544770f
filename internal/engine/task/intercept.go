// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor/observe"
)

// Interceptor is declared in package observe, where programs can look it up.
type Interceptor = observe.Interceptor

// Intercepted is declared in package observe, where programs can look it up.
type Intercepted = observe.Intercepted

// CheckInterceptors returns an error for an interceptor that does nothing.
func CheckInterceptors(list []Interceptor) error {
	if i := slices.IndexFunc(list, func(x Interceptor) bool { return x.Read == nil && x.Write == nil }); i >= 0 {
		return fmt.Errorf("Interceptors[%d] has neither Read nor Write", i)
	}
	return nil
}

// A chain runs the interceptors of one direction for one topic.
type chain struct {
	calls  []func(*Intercepted) error
	place  Intercepted // without a record
	record Intercepted // kept here, so that a call allocates nothing
	panics *panics
}

// run changes r, unless an interceptor fails.
func (c *chain) run(r *plan.Raw) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = c.panics.describe(v)
		}
		if err != nil {
			err = fmt.Errorf("interceptor: %w", err)
		}
	}()
	x := &c.record
	*x = c.place
	// Clipped, since the next record's bytes may lie behind these.
	x.Key, x.Value, x.Headers = slices.Clip(r.Key), slices.Clip(r.Value), slices.Clip(r.Headers)
	x.Offset, x.Timestamp = r.Offset, r.Timestamp
	for _, call := range c.calls {
		if err := call(x); err != nil {
			return err
		}
	}
	if x.Topic != c.place.Topic || x.Partition != c.place.Partition || x.Offset != r.Offset {
		return errors.New("the topic, partition and offset of a record cannot be changed")
	}
	if x.Timestamp != r.Timestamp {
		if err := plan.CheckTime(x.Timestamp); err != nil {
			return err
		}
	}
	r.Key, r.Value, r.Timestamp, r.Headers = x.Key, x.Value, x.Timestamp, x.Headers
	return nil
}

// interceptedWay is way behind the interceptors. The last one comes first, so that layers are put on in the reverse order
// of that in which Read takes them off.
func (t *Task) interceptedWay(sink *plan.Node, topic string, partition int32) plan.Output {
	out := t.way(sink, topic, partition)
	c := &chain{panics: &t.panics, place: Intercepted{Topic: topic, Partition: -1, Internal: sink.Internal}}
	for _, x := range slices.Backward(t.cfg.Interceptors) {
		if x.Write != nil {
			c.calls = append(c.calls, x.Write)
		}
	}
	if c.calls == nil {
		return out
	}
	var room []byte
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		// Interceptors may change key and value in place, and the sink's may be the memory of the program's values.
		room = append(append(slices.Grow(room[:0], 1), key...), value...)
		if key != nil {
			key = room[:len(key)]
		}
		if value != nil {
			value = room[len(key):]
		}
		r := plan.Raw{Key: key, Value: value, Timestamp: timestamp, Headers: headers, Offset: -1}
		if err := c.run(&r); err != nil {
			_, err = t.failed(sink, plan.Producing, 0, err)
			return err
		}
		return out(r.Key, r.Value, r.Timestamp, r.Headers)
	}
}

// A reading runs the interceptors over the batches of one input. A whole batch is intercepted when it is offered, so that
// changed timestamps count for the order of inputs. A failure waits for its record's turn.
type reading struct {
	chain
	failures map[int64]error // in the last batch, by offset
}

// newReading returns nil if no interceptor reads.
func (t *Task) newReading(source *plan.Node, topic string) *reading {
	c := chain{panics: &t.panics, place: Intercepted{Topic: topic, Partition: t.id.Partition, Internal: source.Internal}}
	if source.Global {
		c.place.Partition = -1 // one task reads all partitions
	}
	for _, x := range t.cfg.Interceptors {
		if x.Read != nil {
			c.calls = append(c.calls, x.Read)
		}
	}
	if c.calls == nil {
		return nil
	}
	return &reading{c, map[int64]error{}}
}

// intercept returns a changed copy of a batch.
func (r *reading) intercept(batch []plan.Raw) []plan.Raw {
	clear(r.failures)
	batch = slices.Clone(batch)
	for i := range batch {
		if err := r.run(&batch[i]); err != nil {
			r.failures[batch[i].Offset] = err
		}
	}
	return batch
}

// guard returns a source that cannot decode the records at which an interceptor has failed.
func (r *reading) guard(in plan.Input) plan.Input {
	guarded := in
	guarded.Decode = func(raw *plan.Raw, before plan.PartitionTime) (int64, error) {
		if err := r.failures[raw.Offset]; err != nil {
			return 0, err
		}
		return in.Decode(raw, before)
	}
	if in.Take != nil {
		guarded.Take = func(raw *plan.Raw, partitionTime, streamTime *int64) (bool, error) {
			if len(r.failures) > 0 {
				return false, nil
			}
			return in.Take(raw, partitionTime, streamTime)
		}
	}
	return guarded
}
