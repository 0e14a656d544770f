// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/connect"
)

// Sink writes records to Redis, together with their offsets.
type Sink struct {
	URL         string        `connect:"url,required,secret" alias:"redis.uri" doc:"redis://user:password@host:6379/0, rediss:// for TLS, or unix:///path."`
	Password    string        `connect:"password,secret" alias:"redis.password" doc:"Replaces the password of the URL."`
	Type        string        `connect:"type" alias:"redis.type" default:"string" oneof:"string,hash,stream,list" doc:"What a Redis key holds. A record replaces a string or hash, and is appended to a stream or list."`
	Key         string        `connect:"key" alias:"redis.key" doc:"The Redis key, with ${topic}, ${partition}, ${key} and ${key.FIELD}. By default ${topic}:${key}, and ${topic} for a stream or list."`
	TTL         time.Duration `connect:"ttl.ms" alias:"ttl" doc:"A key expires this long after its last record. By default it never does."`
	MaxLength   int64         `connect:"max.length" doc:"A stream or list keeps only this many of its newest entries. By default it keeps all."`
	KeyField    string        `connect:"key.field" doc:"The field of a stream's entry that gets the record's key."`
	ValueField  string        `connect:"value.field" doc:"The field of a hash or of a stream's entry that gets the whole value. By default each field of a JSON object becomes a field."`
	Tombstones  string        `connect:"tombstones" default:"delete" oneof:"delete,ignore" doc:"What a record without a value does to a string or hash."`
	Truncations string        `connect:"truncations" default:"apply" oneof:"apply,ignore" doc:"Whether a truncation, and the end of a snapshot, deletes the strings or hashes that change events have written."`
}

// Check validates the options.
func (s Sink) Check() error {
	switch {
	case s.TTL < 0, 0 < s.TTL && s.TTL < time.Millisecond:
		return fmt.Errorf("ttl.ms: %v is less than a millisecond", s.TTL)
	case s.MaxLength < 0:
		return fmt.Errorf("max.length: %d is negative", s.MaxLength)
	case s.MaxLength > 0 && !s.appends():
		return errors.New("max.length: it needs type stream or list")
	case s.KeyField != "" && s.Type != "stream":
		return errors.New("key.field: it needs type stream")
	case s.ValueField != "" && s.Type != "stream" && s.Type != "hash":
		return errors.New("value.field: it needs type stream or hash")
	case s.KeyField != "" && s.KeyField == s.ValueField:
		return errors.New("key.field: it is the same as value.field")
	}
	if _, err := s.template(); err != nil {
		return fmt.Errorf("key: %w", err)
	}
	_, err := clientOptions(s.URL, s.Password)
	return err
}

func (s Sink) appends() bool { return s.Type == "stream" || s.Type == "list" }

func (s Sink) template() (template, error) {
	switch {
	case s.Key != "":
		return parseTemplate(s.Key)
	case s.appends():
		return parseTemplate("${topic}")
	}
	return parseTemplate("${topic}:${key}")
}

// Open connects. The writer is a [connect.Resumer].
func (s Sink) Open(ctx context.Context, task *connect.Task) (connect.Writer, error) {
	s, err := connect.Complete(s)
	if err != nil {
		return nil, err
	}
	key, err := s.template()
	if err != nil {
		return nil, err
	}
	client, err := newClient(s.URL, s.Password)
	if err != nil {
		return nil, err
	}
	if err := client.Ping(ctx).Err(); err != nil {
		return nil, errors.Join(fmt.Errorf("connect to Redis: %w", err), client.Close())
	}
	return &writer{Sink: s, key: key, task: task, offsetStore: newOffsetStore(client, task)}, nil
}
