// SPDX-License-Identifier: Apache-2.0

//go:build !(rocksdb && cgo)

package rocksdb

import "github.com/millrace/millrace/internal/statestore"

const built = false

type shared struct{}

func newShared(limits) *shared { return &shared{} }

func (*shared) destroy() {}

func openDB(string, []string, *shared, func()) (statestore.DB, error) { return nil, ErrNotBuilt }
