// SPDX-License-Identifier: Apache-2.0

package avrocodec

import (
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// The layouts of times, as connectors write them.
const (
	timeLayout  = "15:04:05.999999999"
	localLayout = time.DateOnly + "T" + timeLayout
)

// Rows returns a function that converts the data of a schema to JSON, with fields in the schema's order, and dates and
// times in ISO 8601.
func Rows(doc *schemaclient.Doc) (schemaclient.Decoder[[]byte], error) {
	s, err := parse(doc)
	if err != nil {
		return nil, err
	}
	root := s.Root()
	all := namesIn(root)
	return func(payload []byte) ([]byte, error) {
		var v any
		if rest, err := s.Decode(payload, &v, avro.TaggedUnions()); err != nil {
			return nil, err
		} else if len(rest) > 0 {
			return nil, fmt.Errorf("%d bytes follow the value", len(rest))
		}
		return all.toRow(root, v)
	}, nil
}

func (all names) toRow(n *avro.SchemaNode, v any) (_ jsondoc.Value, err error) {
	n = all.resolve(n)
	switch v := v.(type) {
	case nil:
		return jsondoc.Null, nil
	case string:
		return jsondoc.String(v), nil
	case int32:
		return strconv.AppendInt(nil, int64(v), 10), nil
	case int64:
		return strconv.AppendInt(nil, v, 10), nil
	case float64:
		return jsondoc.Float(v, 64), nil
	case float32:
		return jsondoc.Float(float64(v), 32), nil
	case *big.Rat:
		digits, _ := v.FloatPrec() // a big-decimal has no scale in its schema
		return jsondoc.Value(v.FloatString(max(digits, n.Scale))), nil
	case [16]byte:
		return jsondoc.String(uuid.UUID(v).String()), nil
	case time.Time:
		return jsondoc.String(v.Format(layoutOf(n))), nil
	case time.Duration:
		return jsondoc.String(time.Time{}.Add(v).Format(timeLayout)), nil
	case []any:
		elements := make([]jsondoc.Value, len(v))
		for i := 0; i < len(v) && err == nil; i++ {
			elements[i], err = all.toRow(n.Items, v[i])
		}
		return jsondoc.Array(elements), err
	case map[string]any:
		return all.mapToRow(n, v)
	}
	return toJSON(v)
}

// mapToRow converts a union, a record or a map, all of which the library decodes as Go maps.
func (all names) mapToRow(n *avro.SchemaNode, m map[string]any) (_ jsondoc.Value, err error) {
	o := make(jsondoc.Object, 0, len(m))
	add := func(name string, of *avro.SchemaNode) {
		if err == nil {
			o = append(o, jsondoc.Field{Name: []byte(name)})
			o[len(o)-1].Value, err = all.toRow(of, m[name])
		}
	}
	for i := range n.Branches {
		if v, ok := m[fullName(all.resolve(&n.Branches[i]))]; ok {
			return all.toRow(&n.Branches[i], v)
		}
	}
	if len(n.Branches) > 0 {
		return nil, fmt.Errorf("the union has no branch %v", slices.Collect(maps.Keys(m)))
	}
	for i := range n.Fields {
		add(n.Fields[i].Name, &n.Fields[i].Type)
	}
	if n.Values != nil {
		for _, name := range slices.Sorted(maps.Keys(m)) {
			add(name, n.Values)
		}
	}
	return o.Value(), err
}

func layoutOf(n *avro.SchemaNode) string {
	switch {
	case n.LogicalType == "date":
		return time.DateOnly
	case strings.HasPrefix(n.LogicalType, "local-timestamp-"):
		return localLayout
	case strings.HasPrefix(n.LogicalType, "timestamp-"):
		return time.RFC3339Nano
	case strings.HasPrefix(n.LogicalType, "time-"):
		return timeLayout
	}
	return ""
}
