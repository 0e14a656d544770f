// SPDX-License-Identifier: Apache-2.0

package testdriver

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// Pipe writes a record to an input topic and processes it and all records derived from it, including those that pass
// through repartition topics. A failure ends the test.
func (d *Driver) Pipe[K, V any](in topic.Topic[K, V], r processor.Record[K, V]) {
	if err := d.TryPipe(in, r); err != nil {
		d.tb.Helper()
		d.tb.Fatalf("pipe a record into %q: %v", in.Name(), err)
	}
}

// TryPipe is like Pipe, but returns a failure instead of ending the test. After a failure the driver is unusable.
func (d *Driver) TryPipe[K, V any](in topic.Topic[K, V], r processor.Record[K, V]) error {
	b, err := encode(in, r)
	if err != nil {
		return err
	}
	return d.PipeBytes(in.Name(), b)
}

// PipeBytes is like TryPipe for an encoded key and value; nil means null.
func (d *Driver) PipeBytes(in string, r processor.Record[[]byte, []byte]) error {
	to, err := d.destinationOf(in)
	if err == nil {
		err = d.TryRun()
	}
	d.loaded, d.instant = false, plan.Instant{Time: r.Timestamp}
	switch {
	case err != nil:
	case len(d.timers) > 0: // timers may be due before this record
		err = d.load(in, task.AnyPartition, r)
	default:
		err = d.send(to, rawOf(r))
	}
	if err != nil {
		return err
	}
	return d.TryRun()
}

// destinationOf returns the destination for a test's records to an input topic.
func (d *Driver) destinationOf(in string) (task.Destination, error) {
	to := task.Destination{Topic: in, Partition: task.AnyPartition}
	l, err := d.match(in)
	switch {
	case err != nil:
		return to, err
	case len(l.inputs) == 0:
		return to, fmt.Errorf("no source of the topology reads topic %q", in)
	case d.finished:
		return to, errors.New("the input has ended: Finish was called")
	}
	to.KeySuffix = l.suffix
	return to, nil
}

func encode[K, V any](in topic.Topic[K, V], r processor.Record[K, V]) (b processor.Record[[]byte, []byte], err error) {
	keys, values := in.KeySerde(), in.ValueSerde()
	b.Timestamp, b.Headers = r.Timestamp, r.Headers
	if b.Key, err = keys.Encode(r.Key); err != nil {
		return b, fmt.Errorf("encode the key: %w", err)
	}
	if b.Value, err = values.Encode(r.Value); err != nil {
		return b, fmt.Errorf("encode the value: %w", err)
	}
	return b, nil
}

func rawOf(r processor.Record[[]byte, []byte]) plan.Raw {
	return plan.Raw{Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp}
}
