// SPDX-License-Identifier: Apache-2.0

package jsondoc_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

func Example() {
	v, _ := jsondoc.Parse([]byte(`{"z": 1.10, "pin": "1234", "a": [1, 2]}`))
	fmt.Printf("%s\n", v.Fields(nil).Delete("pin").Set("by", jsondoc.String("me")).Value())
	// Output: {"z":1.10,"a":[1, 2],"by":"me"}
}

func rebuild(v jsondoc.Value) jsondoc.Value {
	switch v.Kind() {
	case jsondoc.KindObject:
		o := v.Fields(nil)
		for i := range o {
			o[i].Value = rebuild(o[i].Value)
		}
		return o.Value()
	case jsondoc.KindArray:
		all := v.Elements()
		for i := range all {
			all[i] = rebuild(all[i])
		}
		return jsondoc.Array(all)
	case jsondoc.KindString:
		return jsondoc.String(v.Text())
	default:
		return v
	}
}

func FuzzAValueThatIsTakenApartAndPutTogetherIsTheSame(f *testing.F) {
	for _, seed := range []string{` { "a\"}" : [ 1e3 , "]\\" , { } , [ ] , null ] , "\u00e9":true,"a":1,"a":-0.50} `, `"x"`, `12`, `{"a":`, "\"\xff\"", ""} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		v, ok := jsondoc.Parse(text)
		if !ok {
			return
		}
		decode := func(text []byte) (v any) {
			d := json.NewDecoder(bytes.NewReader(text))
			d.UseNumber()
			if err := d.Decode(&v); err != nil {
				t.Fatalf("%q: %v", text, err)
			}
			return v
		}
		if again := rebuild(v); !reflect.DeepEqual(decode(again), decode(text)) {
			t.Fatalf("%q became %q", text, again)
		}
	})
}
