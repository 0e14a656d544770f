// SPDX-License-Identifier: Apache-2.0

package jsonform_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemaclient/derived"
	"github.com/millrace/millrace/internal/encoding/schemaclient/jsonform"
)

// exact returns JSON as a tree whose numbers keep their spelling.
func exact(text []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	_ = d.Decode(&v)
	return v
}

func FuzzObjectsAreReadAsTheyWereWrittenWithADerivedSchema(f *testing.F) {
	f.Add([]byte(`{"a":1,"b":[{"c":null},{}],"":{"value":"1"}}`), []byte(`{"a":-0,"b":{"c":1e400},"":[]}`))
	f.Add([]byte(`{"__absent":["a"],"_é":1,"éx_text":"","a_x_text":2,"a":1,"_x41_":0,"A":0}`), []byte(`{"a":"","a_b":1,"aB":2,"__op":"c","9":true}`))
	f.Add([]byte(`{"a":[{}]}`), []byte(`{"a":`+strings.Repeat(`{"a":`, 40)+"1.50"+strings.Repeat("}", 41)))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		objects := []jsondoc.Value{jsondoc.Of(first), jsondoc.Of(second)}
		if objects[0].Kind() != jsondoc.KindObject || objects[1].Kind() != jsondoc.KindObject {
			return
		}
		for _, language := range []sr.SchemaType{sr.TypeAvro, sr.TypeProtobuf, sr.TypeJSON} {
			s := derived.New(language, "Value")
			for _, object := range objects {
				if err := s.Extend(object, nil); err != nil {
					t.Fatal(err)
				}
				if doc := s.Doc(); derived.Parse(doc) == nil {
					t.Fatalf("%v: not recognized as derived: %s", language, doc.Text)
				}
				s = derived.Parse(s.Doc())
			}
			encode, err := jsonform.Writer(s.Doc(), "")
			decode, errToo := jsonform.Reader(s.Doc())
			if err != nil || errToo != nil {
				t.Fatal(err, errToo)
			}
			for _, object := range objects {
				data, err := encode(nil, object)
				got, errToo := decode(data)
				if diff := cmp.Diff(exact(object), exact(got)); diff != "" {
					t.Errorf("%v: %v, %v (-written +read)\n%s", language, err, errToo, diff)
				}
			}
		}
	})
}
