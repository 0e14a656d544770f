// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/serde"
)

// A Definition is a user's declaration of a store: a handle of package state without its type parameters.
type Definition struct {
	Name               string
	KeyType, ValueType *Type
	Keys, Values       serdecore.Untyped // if not valid, the default serde of the type applies
	History            time.Duration     // of a versioned store

	// New opens the store with the given serdes, and attaches the typed store that users get: see [Bind].
	New func(keys, values serdecore.Untyped, base BackingStore, opt Options) Core
}

// A Handle refers to a Definition that no longer changes. The handles of package state embed it. It has no exported methods,
// so it adds nothing to their API.
type Handle struct{ def *Definition }

// Handle returns a handle of d.
func (d Definition) Handle() Handle { return Handle{&d} }

func (h Handle) definition() Definition {
	if h.def == nil {
		return Definition{}
	}
	return *h.def
}

// DefinitionOf returns the definition of a [Handle], or of a handle of package state.
func DefinitionOf(h any) Definition { return h.(interface{ definition() Definition }).definition() }

// Open opens the store on base.
func (d Definition) Open(base BackingStore, opt Options) (Core, error) {
	keys, values, err := d.serdesIn(opt.Schemas)
	if err != nil {
		return nil, err
	}
	return d.New(keys, values, base, opt), nil
}

// Past returns the definition of the second store, which holds the earlier values of a versioned store. The argument
// may be nil.
func (d Definition) Past(app *schemabinding.Uses) Past {
	keys, values, err := d.serdesIn(app)
	if err != nil && d.New == nil { // Open reports the error
		return Past{history: d.History}
	}
	return PastOf(d.Name, d.KeyType.Codec(keys), d.ValueType.Codec(values), d.History)
}

// Encoding returns the versions of the value serde.
func (d Definition) Encoding() storeformat.Encoding {
	_, values, _ := d.serdes() // Open reports the error
	return values.Encoding()
}

// SerdesOf returns the serdes of the store of a handle.
func SerdesOf[K, V any](h any) (serde.Serde[K], serde.Serde[V], error) {
	keys, values, err := DefinitionOf(h).serdes()
	return serdeconv.Restore[K](keys), serdeconv.Restore[V](values), err
}

// serdesIn returns the serdes that the store uses in an application, and records that use for the schema registry.
func (d Definition) serdesIn(app *schemabinding.Uses) (keys, values serdecore.Untyped, err error) {
	if keys, values, err := d.serdes(); err == nil {
		d.Keys, d.Values = keys.Kept(app, true), values.Kept(app, false) // the method serdes makes them lossless again
	}
	return d.serdes()
}

func (d Definition) serdes() (keys, values serdecore.Untyped, err error) {
	if d.New == nil {
		return keys, values, errors.New("the store's handle is a zero value: create it with a function of package state")
	}
	keys, values = d.Keys, d.Values.Stored()
	if err := errors.Join(keys.Err, values.Err, storeformat.CheckKeys(keys.Name)); err != nil {
		return keys, values, fmt.Errorf("store %s: %w", d.Name, err)
	}
	if !keys.Valid() {
		if keys, err = serdecore.Find(d.KeyType.Type, true); err != nil {
			return keys, values, fmt.Errorf("keys of store %s: %w", d.Name, err)
		}
	}
	if !values.Valid() {
		if values, err = serdecore.Find(d.ValueType.Type, false); err != nil {
			return keys, values, fmt.Errorf("values of store %s: %w", d.Name, err)
		}
	}
	if values = values.Lossless(); values.Err != nil {
		return keys, values, fmt.Errorf("values of store %s: %w", d.Name, values.Err)
	}
	return keys, values, nil
}
