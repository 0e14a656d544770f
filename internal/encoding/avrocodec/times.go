// SPDX-License-Identifier: Apache-2.0

package avrocodec

import (
	"slices"
	"strings"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// A time.Time without a tag has no unit of its own. In a derived schema it adopts the unit of the same field in the
// writer's or the subject's schema. Without such a schema, it uses microseconds.

const (
	millis = "timestamp-millis"
	micros = "timestamp-micros"
)

// A timePlace is a record field that holds times. The zero value stands for the top-level value.
type timePlace struct{ record, field string }

// eachTime calls visit for each timestamp of a schema. It passes all names of the field that holds the timestamp: first
// the field's own name, then its aliases.
func eachTime(root *avro.SchemaNode, visit func(places []timePlace, n *avro.SchemaNode)) {
	var below func(n *avro.SchemaNode, places []timePlace)
	below = func(n *avro.SchemaNode, places []timePlace) {
		if strings.HasPrefix(unit(n), "timestamp-") {
			visit(places, n)
		}
		if e := element(n); e != nil {
			below(e, places)
		}
		for i := range n.Branches {
			below(&n.Branches[i], places)
		}
		for i, f := range n.Fields {
			var places []timePlace
			for _, record := range slices.Concat([]string{n.Name}, n.Aliases) {
				for _, field := range slices.Concat([]string{f.Name}, f.Aliases) {
					places = append(places, timePlace{schemaclient.ShortName(record), field})
				}
			}
			below(&n.Fields[i].Type, places)
		}
	}
	below(root, []timePlace{{}})
}

// openTimes returns the time fields of a derived schema that have no unit in their tag. The library derives
// milliseconds for them.
func openTimes(root *avro.SchemaNode, tagged map[timePlace]bool) (open []timePlace) {
	eachTime(root, func(places []timePlace, n *avro.SchemaNode) {
		if n.LogicalType == millis && !tagged[places[0]] {
			open = append(open, places[0])
		}
	})
	return open
}

// withUnitsOf returns the first schema, with the time units of the listed fields taken from the second schema. The
// second schema may be nil.
func withUnitsOf(own *avro.Schema, open []timePlace, other *avro.Schema) (*avro.Schema, error) {
	if len(open) == 0 {
		return own, nil
	}
	units := map[timePlace]string{}
	if other != nil {
		eachTime(other.Root(), func(places []timePlace, n *avro.SchemaNode) { units[places[0]] = unit(n) })
	}
	root := own.Root()
	eachTime(root, func(places []timePlace, n *avro.SchemaNode) {
		if !slices.Contains(open, places[0]) {
			return
		}
		n.LogicalType = micros
		if i := slices.IndexFunc(places, func(p timePlace) bool { return units[p] != "" }); i >= 0 {
			n.LogicalType = units[places[i]]
		}
	})
	return root.Schema()
}

// like implements [schemaclient.Format.Like].
func (c *codec[T]) like(doc *schemaclient.Doc) (*schemaclient.Doc, error) {
	var other *avro.Schema
	if doc != nil {
		other, _ = parse(doc) // a schema of another format has no units
	}
	own, err := withUnitsOf(c.own, c.open, other)
	if err != nil {
		return nil, err
	}
	return &schemaclient.Doc{Text: own.String()}, nil
}
