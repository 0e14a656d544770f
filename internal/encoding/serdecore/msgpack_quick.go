// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/encoding/serdecore/quickpack"
)

// makePlan returns the plan of t, or nil. It is called at the first use: a topic that is a variable of a package is made
// before an init function registers extensions with the library.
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

// append appends what v points to.
func (p *packer) append(dst []byte, v any) ([]byte, error) {
	value := reflect.ValueOf(v).Elem()
	if plan := p.plan(); plan != nil {
		if b, ok := plan.Append(dst, value); ok {
			return b, nil
		}
	}
	if value.Kind() != reflect.Pointer {
		value = value.Addr() // the library chooses among the methods of the pointer
	}
	return p.appendAny(dst, value)
}

// read reads all of src into the zero value that v points to.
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
