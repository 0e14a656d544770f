// SPDX-License-Identifier: Apache-2.0

package convert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/encoding/schemaclient/derived"
)

// subjectOf returns the subject of a topic's keys or values.
func (c registered) subjectOf(topic string, key bool) string {
	if key {
		return cmp.Or(c.Subject, topic+"-key")
	}
	return cmp.Or(c.Subject, topic+"-value")
}

func (c registered) Encoder(ctx context.Context, key bool) (connect.Step, error) {
	client, err := c.client(ctx)
	subjects := map[string]*subject{} // by topic
	return step(key, func(r *connect.Record, data []byte) ([]byte, error) {
		s := subjects[r.Topic]
		if s == nil {
			s = &subject{options: c, client: client, name: c.subjectOf(r.Topic, key), key: key}
			if err := s.load(ctx); err != nil {
				return nil, unavailable{err}
			}
			subjects[r.Topic] = s
		}
		out, err := s.encode(ctx, r, data)
		// Fail the task instead of rejecting a change event. A rejected change would be missing from every copy of the
		// table.
		if err != nil && isEvent(envelopeOf(r)) {
			err = unavailable{err}
		}
		return out, err
	}), err
}

// A subject encodes the keys or values of a topic with the schemas of one registry subject, for one run of a task. The
// schemas are either given (a user registered them) or derived (the converter inferred them from the data).
type subject struct {
	options registered
	client  *schemaclient.Client
	name    string
	key     bool

	given *givenSchema // the latest version, if a user registered it
	// derived holds the derived versions: for values only the latest, and for keys all of them. A key is encoded with
	// the oldest version that fits, because another schema id would change the key's bytes and so its partition.
	derived []derivedVersion
	table   table
}

type derivedVersion struct {
	*derived.Schema
	schemaclient.Registered
}

func (s *subject) load(ctx context.Context) error {
	s.given, s.derived = nil, nil
	latest, err := s.client.Latest(ctx, s.name)
	switch {
	case schemaclient.IsMissing(err):
		return nil
	case err != nil:
		return err
	case latest.Type != s.options.format:
		return fmt.Errorf("subject %q: its schema is %v, and the converter writes %v", s.name, latest.Type, s.options.format)
	case derived.Parse(latest.Doc) == nil:
		if s.given, err = newGivenSchema(latest, s.options.Message, s.options.RawBytes); err != nil {
			return fmt.Errorf("subject %q: %w", s.name, err)
		}
		return nil
	}
	versions := []schemaclient.Registered{latest}
	if s.key {
		versions, err = s.client.Versions(ctx, s.name)
	}
	for _, v := range versions {
		if schema := derived.Parse(v.Doc); schema != nil && v.Type == latest.Type {
			s.derived = append(s.derived, derivedVersion{schema, v})
		}
	}
	return err
}

func (s *subject) encode(ctx context.Context, r *connect.Record, data []byte) ([]byte, error) {
	out, err := s.write(r, data)
	if !errors.Is(err, derived.ErrUnfit) {
		return out, err
	}
	if err := s.load(ctx); err != nil { // another task may have registered a version
		return nil, unavailable{err}
	}
	if out, err = s.write(r, data); !errors.Is(err, derived.ErrUnfit) {
		return out, err
	}
	switch option := s.options.Register; {
	case len(s.derived) == 0 && (option == "false" || option == "" && !isEvent(envelopeOf(r))):
		return nil, unavailable{fmt.Errorf("subject %q: not in the registry: register a schema, or set auto.register.schemas=true to derive one", s.name)}
	case option == "false":
		return nil, unavailable{fmt.Errorf("subject %q needs a new version, and auto.register.schemas is false: %w", s.name, err)}
	}
	if err := s.extend(ctx, r, data); err != nil {
		return nil, err
	}
	return s.write(r, data)
}

// write encodes data. It returns [derived.ErrUnfit] if a schema must be derived first.
func (s *subject) write(r *connect.Record, data []byte) (out []byte, err error) {
	if s.given != nil {
		return s.writeGiven(r, data)
	}
	object, hints := jsondoc.Of(data), s.hints(r)
	err = derived.ErrUnfit
	for i := 0; i < len(s.derived) && errors.Is(err, derived.ErrUnfit); i++ {
		out, err = s.derived[i].Append(slices.Grow(slices.Clip(s.derived[i].Prefix), len(data)), object, hints)
	}
	return out, err
}

func (s *subject) writeGiven(r *connect.Record, data []byte) (out []byte, err error) {
	event := envelopeOf(r)
	switch {
	case !isEvent(event):
		return s.given.write(data)
	case s.key:
		out, err = s.given.write(data)
	default:
		out, err = s.given.writeEvent(data, event, s.table.of(event))
	}
	if err != nil {
		err = fmt.Errorf("a change event does not fit version %d of subject %q: %w: register a version that fits, or delete the subject to have its schemas derived",
			s.given.Number, s.name, err)
	}
	return out, err
}

// hints returns the column types of a change event, which are used to derive its schema. A key gets no hints, because
// it must have the same bytes in an event and in the event's tombstone, which has no column types.
func (s *subject) hints(r *connect.Record) *derived.Hints {
	if s.key {
		return nil
	}
	value := jsondoc.Of(r.Value).Fields(nil)
	if isEvent(value) && value.Get("columns") != nil {
		return s.table.of(value).event
	}
	switch event := envelopeOf(r); {
	case !isEvent(event):
		return nil
	case isEvent(value):
		return s.table.of(event).event
	default:
		return s.table.of(event).row
	}
}

// extend derives and registers a schema version that fits data.
func (s *subject) extend(ctx context.Context, r *connect.Record, data []byte) error {
	next := derived.New(s.options.format, "Value")
	if n := len(s.derived); n > 0 {
		next = derived.Parse(s.derived[n-1].Registered.Doc)
	} else if s.key {
		next = derived.New(s.options.format, "Key")
	}
	if err := next.Extend(jsondoc.Of(data), s.hints(r)); err != nil {
		return err
	}
	v, err := s.client.Register(ctx, s.name, next.Doc())
	if errors.Is(err, schemaclient.ErrIncompatible) {
		err = fmt.Errorf("%w: derived schemas are backward compatible, so set the subject's compatibility to BACKWARD", err)
	}
	if err != nil {
		return unavailable{err}
	}
	if !s.key {
		s.derived = nil
	}
	s.derived = append(s.derived, derivedVersion{next, v})
	return nil
}
