// SPDX-License-Identifier: Apache-2.0

//go:build !(rocksdb && cgo)

package millrace

import (
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/state/pebble"
)

const withRocksDB = false

// diskStores is chosen by build tags, so that a program compiles and links only one backend.
func diskStores(dir string) state.Backend { return pebble.At(dir) }
