// SPDX-License-Identifier: Apache-2.0

package statetest

import "github.com/millrace/millrace/internal/statestore"

// Open opens the store that a handle of package state defines. It returns the internal store type, which has all
// methods that the engine uses.
func Open[S statestore.Store](handle any, base statestore.BackingStore, opt statestore.Options) (s S, err error) {
	c, err := statestore.DefinitionOf(handle).Open(base, opt)
	if err != nil {
		return s, err
	}
	return statestore.Typed[S](c), nil
}
