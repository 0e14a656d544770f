// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/encoding/serdecore/quickpack"
)

// makePlan returns the fast-path plan of t, or nil. It must not run before the serde's first use. The plan depends on
// the extensions that init functions register with the msgpack library, and a topic in a package-level variable creates
// its serde before those functions run.
func (p *packer) makePlan(t reflect.Type) *quickpack.Plan {
	if p.shape.recursive {
		return nil
	}
	return quickpack.For(t, &quickpack.Rules{
		Arrays: p.key, Sorted: p.shape.unsorted, Own: marshalsItself, Registered: registered, Append: p.appendAny, Read: p.readAny,
	})
}

func marshalsItself(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return slices.ContainsFunc(marshallings[:], func(m marshalling) bool { return p.Implements(m.encode) || p.Implements(m.decode) })
}

// append appends the encoding of *v.
func (p *packer) append(dst []byte, v any) ([]byte, error) {
	value := reflect.ValueOf(v).Elem()
	if plan := p.plan(); plan != nil {
		if b, ok := plan.Append(dst, value); ok {
			return b, nil
		}
	}
	if value.Kind() != reflect.Pointer {
		value = value.Addr() // so that the library finds pointer methods
	}
	return p.appendAny(dst, value)
}

// read decodes all of src into the zero value that v points to.
func (p *packer) read(src []byte, v any) error {
	value := reflect.ValueOf(v).Elem()
	if plan := p.plan(); plan != nil {
		if rest, ok := plan.Read(src, value); ok && len(rest) == 0 {
			return nil
		}
		value.SetZero()
	}
	if err := p.readWhole(src, v); err != nil {
		return err
	}
	return p.checkRanges(src, value.Type())
}
