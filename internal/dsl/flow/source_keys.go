// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"reflect"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// describeKeys records whether a source or sink is keyless or windowed, from its key type.
func describeKeys(n *plan.Node, key reflect.Type) {
	n.Keyless, n.Windowed = key == reflect.TypeFor[topic.NoKey](), n.KeySuffix > 0 || Windowed(key)
}

// Windowed reports whether key is one of the key types of package window.
func Windowed(key reflect.Type) bool {
	return key.PkgPath() == reflect.TypeFor[window.TimeSpec]().PkgPath()
}

// DeclarePartitioner records the partitioner that the program has declared for a source, if any.
func DeclarePartitioner(g *plan.Graph, source *plan.Node, declared topic.Partitioner) {
	p := partitioning.Partitioner(declared)
	if p != "" && p != partitioning.Custom && !slices.Contains(partitioning.Known[:], p) {
		g.Fail(source.Site, "PartitionedBy: unknown partitioner %q; use topic.Custom for one of your own", p)
	}
	source.Partitioner = p
}

// zeroKey returns [plan.Node.ZeroKey] for a source: a sample key by which the key encodings of two sources are
// compared. Comparing names would not do, because serdes with different names may write the same bytes.
func zeroKey(keys serdecore.Untyped, internal bool) func() []byte {
	return sync.OnceValue(func() []byte {
		defer func() { _ = recover() }() // a serde need not work on a zero value
		switch {
		case keys.Link() != nil: // encoding would call the registry
			return []byte("with a schema")
		case Windowed(keys.Type.Reflect()) && keys.Suffix == 0 && !internal: // its producer may have hashed the key without the window
			return nil
		}
		b, err := keys.Encode(someKey(keys.Type))
		if err != nil || b == nil {
			return nil
		}
		return b[:len(b)-keys.Suffix]
	})
}

// someKey returns a pointer to the zero key. An optional key is set to hold a zero value.
func someKey(t serdecore.Type) any {
	key := t.New()
	switch v := reflect.ValueOf(key).Elem(); {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case nullable.IsOpt(v.Type()):
		v.FieldByName("OK").SetBool(true)
	}
	return key
}

// ownKey returns [plan.Node.OwnKey] for a source.
func ownKey(keys serdecore.Untyped) func([]byte) []byte {
	return func(src []byte) (own []byte) {
		defer func() {
			if recover() != nil { // the task reports the bad record
				own = src
			}
		}()
		if key := keys.Type.New(); keys.Decode(key, src) == nil {
			if b, err := keys.Encode(key); err == nil && b != nil {
				return b
			}
		}
		return src
	}
}
