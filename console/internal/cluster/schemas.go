// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/encoding/schemaclient/jsonread"
	"github.com/millrace/millrace/internal/encoding/subjects"
)

// UseRegistry makes c fetch the schemas of records from a registry, instead of from the topic _schemas.
func (c *Cluster) UseRegistry(client *schemaclient.Client) { c.server.Store(client) }

// lookUpSchema returns the schema with the given id, or nil if there is none.
func (c *Cluster) lookUpSchema(ctx context.Context, id schemaclient.ID, subject string) (doc *schemaclient.Doc, err error) {
	if server := c.server.Load(); server != nil {
		return server.Lookup(ctx, id, subject)
	}
	readErr := c.withSubjects(ctx, func(s *subjects.State) {
		versions := s.WithGUID(subjects.Name{}, id.GUID())
		if number, ok := id.Number(); ok {
			versions = s.WithID(subjects.Name{Context: subjects.DefaultContext}, number)
		}
		if v := subjects.First(versions, subjects.All); v != nil {
			doc, err = docOf(s, v, map[subjects.Place]*schemaclient.Doc{})
		}
	})
	return doc, errors.Join(err, readErr)
}

// errProtoText is the price of leaving the Protobuf compiler, 1.6 MB, out of every program. A registry's server
// returns schemas compiled.
var errProtoText = errors.New("the console reads Protobuf schemas only from the registry's server: " +
	"set $MILLRACE_REGISTRY_URL, or pass --registry to millrace console")

// docOf returns a schema with its references. In the map done, a schema is nil while its references are resolved.
func docOf(s *subjects.State, v *subjects.Version, done map[subjects.Place]*schemaclient.Doc) (*schemaclient.Doc, error) {
	if doc, seen := done[v.Place]; doc != nil {
		return doc, nil
	} else if seen {
		return nil, errors.New("the schema refers to itself")
	}
	done[v.Place] = nil
	doc := &schemaclient.Doc{Text: v.Schema}
	if err := doc.Type.UnmarshalText([]byte(v.Type)); err != nil {
		return nil, err
	}
	if _, err := base64.StdEncoding.DecodeString(v.Schema); err != nil && doc.Type == sr.TypeProtobuf {
		return nil, errProtoText
	}
	for _, ref := range v.References {
		target := s.At(ref.Target(v.Context))
		if target == nil {
			return nil, fmt.Errorf("the reference %q is missing", ref.Name)
		}
		inner, err := docOf(s, target, done)
		if err != nil {
			return nil, err
		}
		doc.Refs = append(doc.Refs, schemaclient.Ref{Name: ref.Name, Subject: ref.Subject, Doc: inner})
	}
	done[v.Place] = doc
	return doc, nil
}

const (
	// maxMisses bounds the failed lookups of one request, because binary data can look like any number of ids.
	maxMisses = 16
	// lookupTime bounds one lookup.
	lookupTime = 3 * time.Second
)

var errNoSchema = errors.New("no such schema was found: if the registry is not on this cluster, " +
	"set $MILLRACE_REGISTRY_URL, or pass --registry to millrace console")

// schemas caches the decoders of one request.
type schemas struct {
	lookUp   func(ctx context.Context, id schemaclient.ID, subject string) (*schemaclient.Doc, error)
	decoders map[schemaclient.ID]schemaclient.Decoder[[]byte]
	misses   map[schemaclient.ID]error
	stopped  error // why no more schemas are looked up
}

func (c *Cluster) newSchemas() *schemas {
	return &schemas{lookUp: c.lookUpSchema, decoders: map[schemaclient.ID]schemaclient.Decoder[[]byte]{}, misses: map[schemaclient.ID]error{}}
}

// retry forgets the failed lookups.
func (s *schemas) retry() {
	clear(s.misses)
	s.stopped = nil
}

// decode converts the payload that follows a schema id to JSON.
func (s *schemas) decode(ctx context.Context, id schemaclient.ID, subject string, payload []byte) (jsontext.Value, error) {
	decode, err := s.decoder(ctx, id, subject)
	if err != nil {
		return nil, err
	}
	decoded, err := decode(payload)
	if err != nil {
		return nil, err
	}
	text := jsontext.Value(decoded).Clone() // it may be the payload itself
	if err := text.Compact(jsontext.AllowDuplicateNames(false), jsontext.AllowInvalidUTF8(false)); err != nil {
		return nil, err
	}
	return text, nil
}

func (s *schemas) decoder(ctx context.Context, id schemaclient.ID, subject string) (schemaclient.Decoder[[]byte], error) {
	switch {
	case s.decoders[id] != nil:
		return s.decoders[id], nil
	case s.misses[id] != nil:
		return nil, s.misses[id]
	case s.stopped != nil:
		return nil, s.stopped
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	var decode schemaclient.Decoder[[]byte]
	doc, err := s.lookUp(ctx, id, subject)
	switch {
	case err != nil && ctx.Err() != nil:
		s.stopped = err
	case err == nil && doc == nil:
		err = errNoSchema
	case err == nil:
		if decode, err = jsonread.Reader(doc); err == nil {
			s.decoders[id] = decode
			return decode, nil
		}
	}
	if s.misses[id] = err; len(s.misses) == maxMisses {
		s.stopped = fmt.Errorf("it was not looked up, after %d others had failed", maxMisses)
	}
	return nil, err
}
