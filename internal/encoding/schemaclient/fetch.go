// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
)

// A Doc is a schema together with the schemas that it refers to. The Text of a Protobuf schema is its file descriptor
// in Base64.
type Doc struct {
	Type sr.SchemaType
	Text string
	Refs []Ref
}

// A Ref is a schema that another schema refers to by name.
type Ref struct {
	Name, Subject string
	*Doc
}

// Imports returns all direct and indirect references, each name once, with dependencies first.
func (d *Doc) Imports() (all []Ref) {
	seen := map[string]bool{}
	var walk func(*Doc)
	walk = func(d *Doc) {
		for _, r := range d.Refs {
			if !seen[r.Name] {
				seen[r.Name] = true
				walk(r.Doc)
				all = append(all, r)
			}
		}
	}
	walk(d)
	return all
}

// A version is a schema of a subject.
type version struct {
	number, id int
	*Doc
}

type subjectVersion struct {
	subject string
	number  int
}

const (
	latest   = -1  // as a version number
	maxDepth = 100 // of references
)

func (b *backend) byID(ctx context.Context, id schemaID, subject string) (*Doc, error) {
	v, err := b.fetch(ctx, 0, func(ctx context.Context) (s sr.SubjectSchema, err error) {
		if id.number == byGUID {
			return b.SchemaByGUID(ctx, id.guid.String())
		}
		s.Schema, err = b.SchemaByID(context.WithValue(ctx, subjectHint{}, subject), int(id.number))
		return s, err
	})
	if errors.Is(err, errNotFound) && subject != "" { // some registries treat the subject as a filter
		return b.byID(ctx, id, "")
	}
	return v.Doc, err
}

func (b *backend) version(ctx context.Context, subject string, number int) (version, error) {
	return b.fetch(ctx, 0, func(ctx context.Context) (sr.SubjectSchema, error) { return b.SchemaByVersion(ctx, subject, number) })
}

// versions returns the versions of a subject, the oldest first. A missing subject has none.
func (b *backend) versions(ctx context.Context, subject string) ([]version, error) {
	numbers, err := b.SubjectVersions(ctx, subject)
	if err = classify(err); err != nil && !errors.Is(err, errNotFound) {
		return nil, err
	}
	slices.Sort(numbers)
	all := make([]version, len(numbers))
	for i, n := range numbers {
		if all[i], err = b.version(ctx, subject, n); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// fetch requests a schema by calling its last argument, and then fetches the schemas that this schema refers to.
func (b *backend) fetch(ctx context.Context, depth int, get func(context.Context) (sr.SubjectSchema, error)) (version, error) {
	if b.err != nil {
		return version{}, b.err
	}
	s, err := get(ctx)
	if err == nil && s.Type == sr.TypeProtobuf {
		s, err = get(sr.WithParams(ctx, sr.Format("serialized")))
	}
	if err != nil {
		return version{}, classify(err)
	}
	if s.Schema.Schema == "" {
		return version{}, fmt.Errorf("%w: its response has no schema", errAccess)
	}
	if s.Type == sr.TypeProtobuf && !isBase64(s.Schema.Schema) {
		return version{}, fmt.Errorf("%w: it returns Protobuf as text although format=serialized was requested, as Redpanda does before 25.2", errAccess)
	}
	doc := &Doc{Type: s.Type, Text: s.Schema.Schema}
	for _, r := range s.References {
		inner, err := b.reference(ctx, subjectVersion{r.Subject, r.Version}, depth+1)
		if err != nil {
			return version{}, fmt.Errorf("reference %q: %w", r.Name, err)
		}
		doc.Refs = append(doc.Refs, Ref{r.Name, r.Subject, inner})
	}
	return version{s.Version, s.ID, doc}, nil
}

func isBase64(text string) bool {
	_, err := base64.StdEncoding.DecodeString(text)
	return err == nil
}

func (b *backend) reference(ctx context.Context, at subjectVersion, depth int) (*Doc, error) {
	if doc, ok := b.docs.Load(at); ok {
		return doc.(*Doc), nil
	}
	if depth > maxDepth {
		return nil, fmt.Errorf("references nest deeper than %d", maxDepth)
	}
	v, err := b.fetch(ctx, depth, func(ctx context.Context) (sr.SubjectSchema, error) {
		return b.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), at.subject, at.number)
	})
	if err == nil {
		b.docs.Store(at, v.Doc)
	}
	return v.Doc, err
}

// find looks up a schema in a subject. If register is true, it registers the schema and its references where they are
// missing. The map found holds the versions of the references resolved so far, by subject.
func (b *backend) find(ctx context.Context, subject string, doc *Doc, register bool, found map[string]int) (sr.SubjectSchema, error) {
	s := sr.Schema{Type: doc.Type, Schema: doc.Text}
	for _, r := range doc.Refs {
		if found[r.Subject] == 0 {
			inner, err := b.find(ctx, r.Subject, r.Doc, register, found)
			if err != nil {
				return inner, fmt.Errorf("reference %q: %w", r.Name, ofSubject(r.Subject, err))
			}
			found[r.Subject] = inner.Version
		}
		s.References = append(s.References, sr.SchemaReference{Name: r.Name, Subject: r.Subject, Version: found[r.Subject]})
	}
	there, err := b.LookupSchema(ctx, subject, s)
	if err = classify(err); !register || !errors.Is(err, errNotFound) {
		return there, err
	}
	if _, err := b.RegisterSchema(ctx, subject, s, -1, -1); err != nil {
		return there, classify(err)
	}
	there, err = b.LookupSchema(ctx, subject, s)
	if err = classify(err); errors.Is(err, errNotFound) { // another server of the registry lags behind
		err = fmt.Errorf("%w: it does not yet list the schema that it has accepted", schemabinding.ErrUnavailable)
	}
	return there, err
}
