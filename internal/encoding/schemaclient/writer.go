// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A writer is the schema that a serde writes. It stays the same until the process ends.
type writer[T any] struct {
	backend *backend
	id      int
	encode  Encoder[T]
}

func (m *member[T]) PrepareWriting(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isPlain() || m.prepared() {
		return nil
	}
	err := m.prepare(ctx)
	m.client.recordResult(err)
	return err
}

// lateWriter prepares the writer at the first record instead of at startup. That is needed if the topic is chosen per
// record, or if the serde is used outside an application.
func (m *member[T]) lateWriter() (*writer[T], error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.prepared() {
		return m.writer.Load(), nil
	}
	if m.last.current() && !m.client.current.Load().local {
		return nil, m.last.err
	}
	began := time.Now()
	err := whileRunning(m.prepare(m.client.user().Context))
	m.client.recordResult(err)
	if err != nil {
		m.last = failureSince(began, err)
	}
	return m.writer.Load(), err
}

func (m *member[T]) prepared() bool {
	w := m.writer.Load()
	return w != nil && w.backend == m.client.current.Load()
}

func (m *member[T]) prepare(ctx context.Context) error {
	b := m.client.current.Load()
	if b.err != nil {
		return b.err
	}
	subject, choose := m.subject(), m.forTopic
	switch inside := m.place.App != ""; {
	case subject == "" && !inside:
		return errors.New("the subject is named after a topic: give the serde to a topic, or use schema.Subject")
	case inside && !m.place.Key:
		subject, choose = m.stateSubject(), m.forState
	case m.place.Key:
		subject, choose = cmp.Or(subject, m.stateSubject()), m.forKeys
	}
	v, err := choose(ctx, b, subject)
	if err != nil {
		return ofSubject(subject, err)
	}
	encode, err := fit(m.Own, v.Doc, m.Writer)
	if err != nil {
		return ofSubject(subject, fmt.Errorf("the program can't write version %d: %w", v.number, err))
	}
	if m.origin().RawBytes {
		encode = RawEncoder(v.Doc, encode)
	}
	m.readers.learn(readerKey{b, schemaID{number: int64(v.id)}}, v.Doc)
	m.writer.Store(&writer[T]{b, v.id, encode})
	m.client.user().Log.Info("writing with a schema", "subject", subject, "version", v.number, "id", v.id)
	return nil
}

func (m *member[T]) registers(b *backend) bool { return m.options.Mode == Register || b.local }

// forTopic chooses the schema of a topic's values.
func (m *member[T]) forTopic(ctx context.Context, b *backend, subject string) (version, error) {
	if m.options.Mode == Latest && !b.local {
		return b.version(ctx, subject, latest)
	}
	v, err := m.own(ctx, b, subject, m.Own)
	if !errors.Is(err, errNotFound) {
		return v, err
	}
	all, err := b.versions(ctx, subject)
	if err != nil {
		return v, err
	}
	slices.Reverse(all)
	return m.firstMatching(all)
}

// forKeys chooses the schema of keys: the oldest version that encodes them as the program's schema does. It takes the
// oldest because each version has its own id, which is part of a key's bytes. A new id would move every key to another
// partition, away from its state.
func (m *member[T]) forKeys(ctx context.Context, b *backend, subject string) (version, error) {
	all, err := b.versions(ctx, subject)
	if err != nil {
		return version{}, err
	}
	inherited := m.place.App != "" && m.place.Topic != "" && !b.local
	v, err := m.firstMatching(all)
	switch {
	case err == nil:
		return v, nil
	case len(all) > 0 && !b.local:
		return v, fmt.Errorf("%w: keys with another schema would go to other partitions: %w", ErrIncompatible, err)
	case inherited:
		return v, errNoKeySchema{}
	case !m.registers(b):
		return v, err
	}
	return m.own(ctx, b, subject, m.Own)
}

// forState chooses the schema of stored values. It also checks that every version of the subject is readable, because
// the stores may hold values of any of them. The check caches the versions, so none has to be fetched later.
func (m *member[T]) forState(ctx context.Context, b *backend, subject string) (version, error) {
	all, err := b.versions(ctx, subject)
	if err != nil {
		return version{}, err
	}
	for _, v := range all {
		if err := m.readers.check(b, v); err != nil && !b.local {
			return v, fmt.Errorf("stores may hold older values: %w", err)
		}
	}
	if m.registers(b) {
		return m.own(ctx, b, subject, m.Flat)
	}
	if topic := m.subject(); topic != "" {
		more, err := b.versions(ctx, topic)
		if err != nil {
			return version{}, err
		}
		all = append(all, more...)
	}
	return m.firstMatching(all)
}

func (m *member[T]) own(ctx context.Context, b *backend, subject string, doc *Doc) (version, error) {
	if m.Like != nil {
		var err error
		if doc, err = m.likeSubject(ctx, b, subject); err != nil {
			return version{}, err
		}
	}
	s, err := b.find(ctx, subject, doc, m.registers(b), map[string]int{})
	return version{s.Version, s.ID, doc}, err
}

// likeSubject returns the program's schema, completed with the details that the Go type does not determine (see
// [Format.Like]). It takes them from the subject's newest matching version, or else from its latest version.
func (m *member[T]) likeSubject(ctx context.Context, b *backend, subject string) (*Doc, error) {
	all, err := b.versions(ctx, subject)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return m.Like(nil)
	}
	slices.Reverse(all)
	if v, err := m.firstMatching(all); err == nil {
		return m.Like(v.Doc)
	}
	return m.Like(all[0].Doc)
}

// shapeLike returns the shape (see [Format.Shape]) of the program's schema, completed with the details of doc.
func (m *member[T]) shapeLike(doc *Doc) string {
	if m.Like != nil {
		if own, err := m.Like(doc); err == nil {
			return m.Shape(own)
		}
	}
	return m.shape
}

// firstMatching returns the first version that encodes values as the program's schema does.
func (m *member[T]) firstMatching(all []version) (version, error) {
	for _, v := range all {
		if v.Type == m.Own.Type && m.Shape(v.Doc) == m.shapeLike(v.Doc) {
			return v, nil
		}
	}
	return version{}, fmt.Errorf("no version matches the program's schema, which it does not register: %s", cmp.Or(m.Flat, m.Own).Text)
}
