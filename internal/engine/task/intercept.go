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

// A chain runs the interceptors of one topic, either for reading or for writing. An interceptor is a function of the
// application that may change the bytes, headers and timestamp of each record.
type chain struct {
	calls  []func(*Intercepted) error
	place  Intercepted // template with the topic and partition set
	record Intercepted // kept here, so that a call allocates nothing
	panics *panics
}

// run applies the interceptors to r. It leaves r unchanged if one fails.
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
	// Clipped, so that an append cannot overwrite the next record's bytes.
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

// openIntercepted is like open, but runs the Write interceptors first. They run in reverse order, so that Read removes
// wrappings such as compression and encryption from the outside in.
func (sk *sinks) openIntercepted(sink *plan.Node, topic string, partition int32) plan.Output {
	out := sk.open(sink, topic, partition)
	c := &chain{panics: &sk.policy.panics, place: Intercepted{Topic: topic, Partition: -1, Internal: sink.Internal}}
	for _, x := range slices.Backward(sk.interceptors) {
		if x.Write != nil {
			c.calls = append(c.calls, x.Write)
		}
	}
	if c.calls == nil {
		return out
	}
	var room []byte
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		// Copied, because interceptors may change key and value in place, and the sink's bytes may alias values of user
		// code.
		room = append(append(slices.Grow(room[:0], 1), key...), value...)
		if key != nil {
			key = room[:len(key)]
		}
		if value != nil {
			value = room[len(key):]
		}
		r := plan.Raw{Key: key, Value: value, Timestamp: timestamp, Headers: headers, Offset: -1}
		if err := c.run(&r); err != nil {
			_, err = sk.policy.failed(sink, plan.Producing, 0, err)
			return err
		}
		return out(r.Key, r.Value, r.Timestamp, r.Headers)
	}
}

// A readChain runs the Read interceptors on the batches of one input. A whole batch is intercepted when it is offered,
// so that changed timestamps affect the merge of inputs. A failure is reported only when its record is processed.
type readChain struct {
	chain
	failures map[int64]error // in the last batch, by offset
}

// newReadChain returns nil if no interceptor has a Read function.
func newReadChain(interceptors []Interceptor, panics *panics, partition int32, source *plan.Node, topic string) *readChain {
	c := chain{panics: panics, place: Intercepted{Topic: topic, Partition: partition, Internal: source.Internal}}
	if source.Global {
		c.place.Partition = -1 // one task reads all partitions
	}
	for _, x := range interceptors {
		if x.Read != nil {
			c.calls = append(c.calls, x.Read)
		}
	}
	if c.calls == nil {
		return nil
	}
	return &readChain{c, map[int64]error{}}
}

// intercept returns a changed copy of a batch.
func (r *readChain) intercept(batch []plan.Raw) []plan.Raw {
	clear(r.failures)
	batch = slices.Clone(batch)
	for i := range batch {
		if err := r.run(&batch[i]); err != nil {
			r.failures[batch[i].Offset] = err
		}
	}
	return batch
}

// guard wraps a source so that decoding fails for each record at which an interceptor has failed.
func (r *readChain) guard(in plan.Input) plan.Input {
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
