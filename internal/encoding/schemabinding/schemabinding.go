// SPDX-License-Identifier: Apache-2.0

// Package schemabinding is the interface between the engine and the serdes that use a schema registry. Package
// schemaclient implements it, so a program without such serdes does not link a registry client.
//
// A serde is bound to a [Place], such as the values of one topic, because the place determines the subject. A [Link] is
// the result of that binding.
package schemabinding

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
)

// ErrUnavailable marks a failure of the registry. The record is not at fault, so no error policy applies.
var ErrUnavailable = errors.New("the schema registry is unavailable")

// The headers in which a record may identify its schemas. The header's value is prepended to the payload for decoding.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// A Place is where a serde is used: for the keys or values of a topic, or of an application's state.
type Place struct {
	Topic string // "": keep the topic that the serde is already bound to
	Key   bool
	App   string // if set, the bytes go to the stores and internal topics of this application
	// Version counts the upgrades (serde.Upgrade) of the type of stored values. Each version has its own subject.
	Version byte
}

// Upgraded returns p with the given Version.
func (p Place) Upgraded(version byte) Place {
	p.Version = version
	return p
}

// A Link connects a serde in one Place to its registry.
type Link interface {
	Registry() Registry
	// CheckReading returns an error if the serde cannot read the latest schema of the place.
	CheckReading(ctx context.Context) error
	// PrepareWriting looks up or registers the schema that the serde writes.
	PrepareWriting(ctx context.Context) error
	// Ready fetches the schema that src refers to. It returns false if the registry is unavailable.
	Ready(src []byte) bool
	// KeyID returns the schema id in the stored keys, or 0 if none are stored.
	KeyID() int
	// StoredKey returns key with its schema id replaced by the id of the stored keys. The first argument is the value
	// of the record's KeyHeader, or nil.
	StoredKey(header, key []byte) []byte
}

// A Registry is the client that links share.
type Registry interface {
	// Attach registers a running application with the client.
	Attach(*User) (detach func(), _ error)
	// Offline replaces the server with an in-memory registry, for a test driver.
	Offline() (restore func(), _ error)
	// ReadOnly keeps new schemas in memory instead of registering them at the server, for a trial.
	ReadOnly() (restore func(), _ error)
}

// A User is a running application that uses a Registry.
type User struct {
	Context  context.Context // cancels requests
	Log      *slog.Logger
	Failures *atomic.Int64 // counts failed requests
}

// A Role is how a topology uses a serde.
type Role int

// The roles, in the order in which they are prepared. Writes comes first, as a topology may read what it writes.
const (
	Writes Role = iota
	Reads
	Keeps   // writes stores or internal topics
	Chooses // writes to topics that are not known at the start
	roles
)

// Uses collects the links of an application. Its methods may be called concurrently.
type Uses struct {
	App string

	mu    sync.Mutex
	links [roles][]Link
}

// Add adds the links that are not nil.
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

// Registries returns the distinct registries of the links.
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

// Prepare checks and registers all schemas. While a registry is unavailable, it calls the given function to pause, and
// tries again.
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
