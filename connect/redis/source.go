// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/pace"
)

// Source reads Redis Streams into the connector's topic. It changes nothing in Redis, which must be version 7 or newer.
type Source struct {
	URL        string   `connect:"url,required,secret" alias:"redis.uri" doc:"redis://user:password@host:6379/0, rediss:// for TLS, or unix:///path."`
	Password   string   `connect:"password,secret" alias:"redis.password" doc:"Replaces the password of the URL."`
	Streams    []string `connect:"streams,required" alias:"redis.stream.name" doc:"The keys of the streams. They need not exist yet."`
	Start      string   `connect:"start" default:"earliest" oneof:"earliest,latest" doc:"Where a stream without a position begins."`
	KeyField   string   `connect:"key.field" doc:"The field of an entry that becomes the record's key, and is left out of its value."`
	ValueField string   `connect:"value.field" doc:"The field of an entry that becomes the record's value. By default the value is a JSON object of all fields."`
	Gaps       string   `connect:"gaps" default:"fail" oneof:"fail,warn" doc:"What happens if entries were removed before they were read."`
}

// Check validates the options.
func (s Source) Check() error {
	if len(slices.Compact(slices.Sorted(slices.Values(s.Streams)))) < len(s.Streams) {
		return errors.New("streams: one is named twice")
	}
	if s.KeyField != "" && s.KeyField == s.ValueField {
		return errors.New("key.field: it is the same as value.field")
	}
	_, err := clientOptions(s.URL, s.Password)
	return err
}

// MaxTasks returns the number of streams.
func (s Source) MaxTasks() int { return max(1, len(s.Streams)) }

// A reader is one run of a task.
type reader struct {
	Source
	pace    pace.Pace
	client  *goredis.Client
	task    *connect.Task
	out     connect.Output
	streams []*stream
	value   []byte
}

// Follows implements [connect.Follower].
func (Source) Follows() bool { return true }

// Read follows the task's streams until ctx ends.
func (s Source) Read(ctx context.Context, task *connect.Task, out connect.Output) (err error) {
	if s, err = connect.Complete(s); err != nil {
		return err
	}
	r := &reader{Source: s, task: task, out: out}
	for i, key := range s.Streams {
		if i%max(1, task.Count) != task.Index {
			continue
		}
		st := &stream{key: key, part: connect.PartOf("stream", key)}
		if st.begun, err = out.Position(st.part, &st.position); err != nil {
			return err
		}
		r.streams = append(r.streams, st)
	}
	if len(r.streams) == 0 {
		return nil
	}
	if r.client, err = newClient(s.URL, s.Password); err != nil {
		return err
	}
	defer r.client.Close()
	// Closing the client is the only way to interrupt a blocked read.
	defer context.AfterFunc(ctx, func() { _ = r.client.Close() })()
	for err == nil {
		err = r.round(ctx)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// round sends the next entries (a page) of each stream. If no stream has more, it commits and waits for new entries.
func (r *reader) round(ctx context.Context) error {
	pages, err := readPages(ctx, r.client, r.streams)
	if err != nil {
		return err
	}
	more := false
	for i, st := range r.streams {
		again, err := r.sendPage(st, pages[i])
		if err != nil {
			return err
		}
		more = more || again
	}
	if more {
		return nil
	}
	if err := r.out.Commit(); err != nil {
		return err
	}
	r.pace.Rest(ctx)
	return r.wait(ctx)
}

// sendPage sends a page, and reports whether the stream may have more.
func (r *reader) sendPage(st *stream, p page) (more bool, err error) {
	at, gap := st.position, ""
	if st.begun {
		at, gap = at.check(p)
	} else {
		at = p.start(r.Start == "latest")
	}
	if gap != "" && r.Gaps == "fail" {
		return false, fmt.Errorf("stream %q: %s: set gaps=warn to continue, or reset the connector's offsets", st.key, gap)
	} else if gap != "" {
		r.task.Log.Warn("the source continues after a gap", "stream", st.key, "gap", gap)
	}
	// If the check above has moved the position, the page was read from the wrong place. Skip it, and read again.
	if more = at.ID != st.position.ID; !more {
		for _, e := range p.entries {
			if err := r.send(st, e); err != nil {
				return false, err
			}
		}
		at, more = at.after(p), len(p.entries) == pageSize
	}
	if st.begun && at == st.position {
		return more, nil
	}
	st.position, st.begun = at, true
	return more, r.out.Mark(st.part, at)
}

func (r *reader) send(st *stream, e entry) error {
	record := connect.Record{
		Timestamp: e.id.timestamp(),
		Headers:   connect.Headers{{Key: "redis.stream", Value: []byte(st.key)}, {Key: "redis.id", Value: []byte(e.id.String())}},
	}
	err := r.fill(&record, e.pairs)
	if err == nil {
		return r.out.Send(record)
	}
	for pair := range slices.Chunk(e.pairs, 2) { // the dead letter gets the whole entry
		record.Headers = append(record.Headers, connect.Header{Key: "redis.field." + pair[0], Value: []byte(pair[1])})
	}
	return r.task.Reject(record, fmt.Errorf("entry %s of stream %q: %w", e.id, st.key, err))
}

// fill sets a record's key and value. An entry that has nothing but its key is a tombstone.
func (r *reader) fill(record *connect.Record, pairs []string) (err error) {
	r.value = r.value[:0]
	for pair := range slices.Chunk(pairs, 2) {
		switch name, value := pair[0], pair[1]; {
		case name == r.KeyField && name != "":
			record.Key = []byte(value)
		case name == r.ValueField && name != "":
			record.Value = []byte(value)
		case r.ValueField == "":
			if r.value, err = jsontext.AppendQuote(append(r.value, ','), name); err == nil {
				r.value, err = jsontext.AppendQuote(append(r.value, ':'), value)
			}
			if err != nil {
				return fmt.Errorf("field %.100q is not UTF-8 text: name it as value.field", name)
			}
		}
	}
	switch {
	case record.Value != nil, record.Key != nil && len(pairs) == 2:
		return nil
	case len(r.value) == 0:
		return fmt.Errorf("it has no field %q", r.ValueField)
	}
	r.value = append(r.value, '}')
	if r.value[0] = '{'; !jsontext.Value(r.value).IsValid() {
		return errors.New("it has a field twice")
	}
	record.Value = r.value
	return nil
}

// wait blocks until a stream has a new entry, or for at most two seconds. The limit matters if a stream is recreated:
// its new entries may have IDs below the position, and would not end the wait.
func (r *reader) wait(ctx context.Context) error {
	args := make([]string, 2*len(r.streams))
	for i, st := range r.streams {
		args[i], args[len(r.streams)+i] = st.key, st.position.ID.String()
	}
	err := r.client.XRead(ctx, &goredis.XReadArgs{Streams: args, Count: 1, Block: 2 * time.Second}).Err()
	if err != nil && !errors.Is(err, goredis.Nil) {
		return fmt.Errorf("wait for entries: %w", err)
	}
	return nil
}
