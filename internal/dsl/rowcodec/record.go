// SPDX-License-Identifier: Apache-2.0

package rowcodec

import (
	"fmt"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

var errRecord = fmt.Errorf("waiting record: %w", statestore.ErrDamaged)

// Records returns the serde for records that are buffered in a store. It omits the timestamp, which the store's row
// holds:
//
//	headers | key | value
func Records[K, V any](keys serde.Serde[K], values serde.Serde[V]) serde.Serde[processor.Record[K, V]] {
	return serde.Serde[processor.Record[K, V]]{
		Name: fmt.Sprintf("record(%s,%s)", keys.Name, values.Name),
		Append: func(dst []byte, r processor.Record[K, V]) ([]byte, error) {
			dst, err := AppendValue(AppendHeaders(dst, r.Headers), keys, opt.Some(r.Key))
			if err != nil {
				return dst, err
			}
			return AppendValue(dst, values, opt.Some(r.Value))
		},
		Decode: func(src []byte) (r processor.Record[K, V], err error) {
			c := Reader{Rest: src, Damaged: errRecord}
			r.Headers = c.Headers()
			key, err := Value(&c, keys)
			if err != nil {
				return r, err
			}
			value, err := Value(&c, values)
			if err == nil && (!key.OK || !value.OK || len(c.Rest) > 0) {
				err = errRecord
			}
			r.Key, r.Value = key.Value, value.Value
			return r, err
		},
	}
}
