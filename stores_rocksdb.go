// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package millrace

import (
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/state/rocksdb"
)

const withRocksDB = true

func diskStores(dir string) state.Backend { return rocksdb.At(dir) }
