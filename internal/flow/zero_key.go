// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"reflect"
	"sync"

	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

// zeroKey returns [plan.Node.ZeroKey] for a source. Encodings with different names may write the same bytes, so a
// sample tells more than a name.
func zeroKey[K any](keys serde.Serde[K], internal bool) func() []byte {
	return sync.OnceValue(func() []byte {
		defer func() { _ = recover() }() // a serde need not work on a zero value
		windowed := reflect.TypeFor[K]().PkgPath() == reflect.TypeFor[window.TimeSpec]().PkgPath()
		switch {
		case serde.LinkOf(keys) != nil: // encoding would ask the registry
			return []byte("with a schema")
		case windowed && keys.Suffix == 0 && !internal: // its writer may have placed it by the key alone
			return nil
		}
		b, err := keys.Encode(*new(K))
		if err != nil || b == nil {
			return nil
		}
		return b[:len(b)-keys.Suffix]
	})
}
