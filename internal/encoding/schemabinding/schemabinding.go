// SPDX-License-Identifier: Apache-2.0

// Package schemabinding is what the engine knows of serdes whose schemas are in a registry. Package schemas implements it, so
// a program without such serdes links no client of a registry.
package schemabinding

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
)

// ErrUnavailable marks failures of a registry. They say nothing about the record, so no failure policy applies.
var ErrUnavailable = errors.New("the schema registry is unavailable")

// The headers in which a record may name its schemas. A serde decodes the header's value followed by the payload.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// A Place says where the bytes of a serde go.
type Place struct {
	Topic string // "": the topic that the serde has already
	Key   bool
	App   string // if set, the bytes go to the stores and internal topics of this application
	// Version is that of stored values after an upgrade function, else 0. Each has its own subject.
	Version byte
}

// Upgraded returns p for a version of the values.
func (p Place) Upgraded(version byte) Place {
	p.Version = version
	return p
}

// A Link connects a serde in one place with its registry.
type Link interface {
	Registry() Registry
	// CheckReading reports why the latest schema of the place can't be read.
	CheckReading(ctx context.Context) error
	// PrepareWriting finds or registers the schema that is written.
	PrepareWriting(ctx context.Context) error
	// Ready fetches the schema that src names. It returns false if the registry is unavailable.
	Ready(src []byte) bool
	// KeyID returns the schema id in the stored keys, or 0 if none are stored.
	KeyID() int
	// StoredKey returns the bytes of a key with the schema id of the stored keys. header names its schema, or is nil.
	StoredKey(header, key []byte) []byte
}

// A Registry is the client that links share.
type Registry interface {
	// Attach announces a running application.
	Attach(*User) (detach func(), _ error)
	// Offline replaces the server with memory, for a test driver.
	Offline() (restore func(), _ error)
}

// A User is a running application.
type User struct {
	Context  context.Context // its end cancels requests
	Log      *slog.Logger
	Failures *atomic.Int64 // counts failed requests
}

// A Role is what a topology does with a serde.
type Role int

// The roles, in the order in which they are prepared: a topology may read the subjects that it registers.
const (
	Writes Role = iota
	Reads
	Keeps   // in stores or internal topics
	Chooses // writes to topics that are not known at the start
	roles
)

// Uses collects the links of an application. Its methods may be called concurrently.
type Uses struct {
	App string

	mu    sync.Mutex
	links [roles][]Link
}

// Add notes the links that are not nil.
func (u *Uses) Add(role Role, links ...Link) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, l := range links {
		if l != nil && !slices.Contains(u.links[role], l) {
			u.links[role] = append(u.links[role], l)
		}
	}
}

func (u *Uses) byRole() (links [roles][]Link) {
	if u == nil {
		return links
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.links
}

// Registries returns each registry once.
func (u *Uses) Registries() (all []Registry) {
	for _, links := range u.byRole() {
		for _, l := range links {
			if r := l.Registry(); !slices.Contains(all, r) {
				all = append(all, r)
			}
		}
	}
	return all
}

// Prepare checks and registers all schemas. While a registry is unavailable, it calls wait and tries again.
func (u *Uses) Prepare(ctx context.Context, wait func() error) error {
	links := u.byRole()
	for role, prepare := range []func(Link, context.Context) error{Writes: Link.PrepareWriting, Reads: Link.CheckReading, Keeps: Link.PrepareWriting} {
		for _, l := range links[role] {
			err := prepare(l, ctx)
			for errors.Is(err, ErrUnavailable) && wait() == nil {
				err = prepare(l, ctx)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
