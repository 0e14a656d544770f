// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

var errChange = fmt.Errorf("change of a row: %w", statestore.ErrDamaged)

// changeSerde encodes the changes of rows for a repartition topic. Each value is written by rowcodec.AppendValue:
//
//	old | new
func changeSerde[V any](values serde.Serde[V]) serde.Serde[flow.Change[V]] {
	return serde.Serde[flow.Change[V]]{
		Name: fmt.Sprintf("change(%s)", values.Name),
		Append: func(dst []byte, c flow.Change[V]) ([]byte, error) {
			dst, err := rowcodec.AppendValue(dst, values, c.Old)
			if err != nil {
				return dst, err
			}
			return rowcodec.AppendValue(dst, values, c.New)
		},
		Decode: func(src []byte) (c flow.Change[V], err error) {
			r := rowcodec.Reader{Rest: src, Damaged: errChange}
			if c.Old, err = rowcodec.Value(&r, values); err != nil {
				return c, err
			}
			if c.New, err = rowcodec.Value(&r, values); err == nil && len(r.Rest) > 0 {
				err = errChange
			}
			return c, err
		},
	}
}
