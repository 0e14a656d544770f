// SPDX-License-Identifier: Apache-2.0

package convert

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// A schema holds the parts of a Kafka Connect schema that are needed to read a payload. The schema comes from an
// envelope, the object {"schema": ..., "payload": ...} that Kafka's JsonConverter writes.
type schema struct {
	Type, Name, Field   string
	Fields              []*schema
	Items, Keys, Values *schema
	Default             json.RawMessage
	Parameters          map[string]string
}

func parseSchema(text jsondoc.Value) (*schema, error) {
	s := &schema{}
	return s, json.Unmarshal(text, s)
}

// A clock describes a logical type for dates or times. Its values count units since the Unix epoch, or since midnight.
type clock struct {
	unit   time.Duration
	layout string
}

const (
	timeLayout  = "15:04:05.999999999"
	localLayout = time.DateOnly + "T" + timeLayout
	day         = 24 * time.Hour
)

// clocks lists the logical time types by name. Their values are converted to strings in the formats of package change.
var clocks = map[string]clock{
	"org.apache.kafka.connect.data.Date":      {day, time.DateOnly},
	"org.apache.kafka.connect.data.Time":      {time.Millisecond, timeLayout},
	"org.apache.kafka.connect.data.Timestamp": {time.Millisecond, time.RFC3339Nano},
	"io.debezium.time.Date":                   {day, time.DateOnly},
	"io.debezium.time.Time":                   {time.Millisecond, timeLayout},
	"io.debezium.time.MicroTime":              {time.Microsecond, timeLayout},
	"io.debezium.time.NanoTime":               {time.Nanosecond, timeLayout},
	"io.debezium.time.Timestamp":              {time.Millisecond, localLayout},
	"io.debezium.time.MicroTimestamp":         {time.Microsecond, localLayout},
	"io.debezium.time.NanoTimestamp":          {time.Nanosecond, localLayout},
}

// convert returns v with its logical types converted to numbers and strings. A value that does not match its type is
// left unchanged.
func (s *schema) convert(v jsondoc.Value, defaults bool) (_ jsondoc.Value, err error) {
	if s == nil {
		return v, nil
	}
	if defaults && v.Kind() == jsondoc.KindNull && s.Default != nil {
		v = jsondoc.Value(s.Default)
	}
	switch kind := v.Kind(); {
	case kind == jsondoc.KindString && s.Name == "org.apache.kafka.connect.data.Decimal":
		return decimal(v, s.Parameters["scale"])
	case kind == jsondoc.KindObject && s.Name == "io.debezium.data.VariableScaleDecimal":
		return decimal(v.Get("value"), string(v.Get("scale")))
	case kind == jsondoc.KindNumber && s.Name != "":
		if c, ok := clocks[s.Name]; ok {
			return c.format(v)
		}
	case kind == jsondoc.KindObject:
		return s.convertFields(v.Fields(nil), defaults)
	case kind == jsondoc.KindArray:
		elements := v.Elements()
		for i := 0; i < len(elements) && err == nil; i++ {
			elements[i], err = s.element(i).convert(elements[i], defaults)
		}
		return jsondoc.Array(elements), err
	}
	return v, nil
}

// element returns the schema of an array element. A map with non-string keys is an array of pairs.
func (s *schema) element(i int) *schema {
	switch {
	case s.Type == "map":
		return &schema{Type: "pair", Keys: s.Keys, Values: s.Values}
	case s.Type == "pair" && i == 0:
		return s.Keys
	case s.Type == "pair":
		return s.Values
	}
	return s.Items
}

func (s *schema) convertFields(o jsondoc.Object, defaults bool) (_ jsondoc.Value, err error) {
	for i, f := range o {
		of, isNamed := s.Values, func(field *schema) bool { return field != nil && field.Field == string(f.Name) }
		if i < len(s.Fields) && isNamed(s.Fields[i]) {
			of = s.Fields[i]
		} else if at := slices.IndexFunc(s.Fields, isNamed); at >= 0 {
			of = s.Fields[at]
		}
		if o[i].Value, err = of.convert(f.Value, defaults); err != nil {
			return nil, fmt.Errorf("%.60s: %w", f.Name, err)
		}
	}
	return o.Value(), nil
}

func (c clock) format(v jsondoc.Value) (jsondoc.Value, error) {
	n, err := strconv.ParseInt(string(v), 10, 64)
	if err != nil || c.unit == day && int64(int32(n)) != n {
		return nil, fmt.Errorf("%.60s is not a time", v)
	}
	t := time.Unix(n*int64(day/time.Second), 0)
	if perSecond := int64(time.Second / c.unit); perSecond > 0 {
		t = time.Unix(n/perSecond, n%perSecond*int64(c.unit))
	}
	// A value outside of one day is a duration, which MySQL's TIME can hold.
	if c.layout == timeLayout && (n < 0 || n >= int64(day/c.unit)) {
		return jsondoc.String(span(t.Sub(time.Unix(0, 0)))), nil
	}
	return jsondoc.String(t.UTC().Format(c.layout)), nil
}

func span(d time.Duration) string {
	sign := ""
	if d < 0 {
		sign, d = "-", d.Abs()
	}
	return fmt.Sprintf("%s%02d%s", sign, int64(d/time.Hour), time.Time{}.Add(d%time.Hour).Format(":04:05.999999999"))
}

// maxScale is PostgreSQL's maximum scale.
const maxScale = 16383

// decimal decodes a base64-encoded, unscaled two's-complement integer.
func decimal(v jsondoc.Value, scaleText string) (jsondoc.Value, error) {
	data, err := base64.StdEncoding.AppendDecode(nil, v.Text())
	if err != nil || len(data) == 0 {
		return nil, fmt.Errorf("%.60s is not a decimal in base64", v)
	}
	scale, err := strconv.Atoi(scaleText)
	if err != nil || scale < -maxScale || scale > maxScale {
		return nil, fmt.Errorf("the scale %.20q of a decimal is not a number within %d of zero", scaleText, maxScale)
	}
	n := new(big.Int).SetBytes(data)
	if data[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))))
	}
	power := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(scale, -scale))), nil)
	if scale <= 0 {
		return n.Mul(n, power).Append(nil, 10), nil
	}
	return jsondoc.Value(new(big.Rat).SetFrac(n, power).FloatString(scale)), nil
}
