// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/app/options"
	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// rejectLogInterval is the minimum time between log lines about bad records, unless "errors.log.enable" is set.
const rejectLogInterval = 10 * time.Second

// deadLetters logs the bad records of a task and writes them to the dead-letter topic. Each run of the task has its
// own.
type deadLetters struct {
	r        *runner
	c        *Connector
	producer kafkaio.Producer
	to       *destination // nil until the first dead letter
	logged   time.Time
}

// reject handles a bad record. The string at names the stage in which the record failed. A nil result means that the
// task may skip the record. Its dead letter, if any, is then in the producer but not yet acknowledged.
func (d *deadLetters) reject(ctx context.Context, r Record, at string, cause error) error {
	s, class := d.c.settings, d.c.Plugin.Class()
	if failed, ok := errors.AsType[*stageError](cause); ok {
		at, class = failed.stage.at, failed.stage.class
	}
	r, cause = d.c.conceal(r, cause)
	if d.c.Sink != nil {
		cause = fmt.Errorf("record %d of %s-%d: %w", r.Offset, r.Origin().Topic, r.Partition, cause)
	}
	switch {
	case errors.Is(cause, ErrUnavailable) || ctx.Err() != nil:
		return cause
	case !s.tolerates():
		return fmt.Errorf("%w (to skip such records, set errors.deadletterqueue.topic.name)", cause)
	}
	cause = options.Hide(cause, d.c.secrets)
	d.r.rejected.Add(1)
	d.log(r, cause)
	if s.DeadLetters == "" {
		return nil
	}
	if s.DeadContext == "true" {
		r.Headers = d.context(r, at, class, cause)
	}
	if err := d.append(ctx, &r); err != nil {
		return fmt.Errorf("write the dead letter for %w: %w", cause, err)
	}
	return nil
}

func (d *deadLetters) log(r Record, cause error) {
	s := d.c.settings
	if !s.LogErrors && time.Since(d.logged) < rejectLogInterval {
		return
	}
	d.logged = time.Now()
	facts := []any{"err", cause, "dead letters", s.DeadLetters, "rejected", d.r.rejected.Load()}
	if s.LogMessages {
		facts = append(facts, "key", string(r.Key[:min(len(r.Key), 200)]), "value", string(r.Value[:min(len(r.Value), 1000)]))
	}
	d.r.log.Warn("a record is rejected", facts...)
}

// context returns the record's headers plus the error context headers of KIP-298.
func (d *deadLetters) context(r Record, at, class string, cause error) Headers {
	headers := slices.Clone(r.Headers)
	add := func(name, value string) {
		headers = append(headers, Header{Key: "__connect.errors." + name, Value: []byte(value[:min(len(value), maxTraceBytes)])})
	}
	add("topic", r.Origin().Topic)
	if d.c.Sink != nil {
		add("partition", strconv.Itoa(int(r.Partition)))
		add("offset", strconv.FormatInt(r.Offset, 10))
	}
	add("connector.name", d.c.Name)
	add("task.id", strconv.Itoa(d.r.task.Index))
	add("stage", at)
	add("class.name", class)
	add("exception.class.name", "error")
	add("exception.message", cause.Error())
	add("exception.stacktrace", cause.Error())
	return headers
}

func (d *deadLetters) append(ctx context.Context, r *Record) (err error) {
	if s := d.c.settings; d.to == nil {
		// The dead-letter topic must accept records that were too large for their own topic.
		configs := map[string]string{"max.message.bytes": strconv.Itoa(8 * createdRecordBytes)}
		t := kafkaio.NewTopic{Name: s.DeadLetters, Partitions: 1, Replication: s.DeadReplicas, Optional: configs}
		if d.to, err = d.r.w.destination(ctx, t, d.r.task.Index); err != nil {
			return err
		}
	}
	if err := d.to.fits(r); err != nil {
		return err
	}
	r.Timestamp = time.Now().UnixMilli() // the original timestamp may be invalid, or older than the retention
	return d.to.append(d.producer, r)
}
