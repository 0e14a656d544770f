// SPDX-License-Identifier: Apache-2.0

package quickschema

import (
	"encoding/json/jsontext"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/encoding/serdecore/jsontape"
	"github.com/millrace/millrace/internal/testkit"
)

func compile(draft *jsonschema.Draft, text string) (*jsonschema.Schema, error) {
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	c := jsonschema.NewCompiler()
	c.DefaultDraft(draft)
	c.UseLoader(jsonschema.SchemeURLLoader{})
	if err := c.AddResource("test:///schema", doc); err != nil {
		return nil, err
	}
	return c.Compile("test:///schema")
}

// A drawer fills the places of templates, such as <value>, with random choices.
type drawer struct{ *rand.Rand }

var (
	place   = regexp.MustCompile(`<\w+>`)
	choices = map[string][]string{
		"<name>":  {`"a"`, `"b"`, `"\u0061"`, `"ab"`, `""`, `"\\"`},
		"<count>": {"0", "1", "2", "3"},
		"<number>": strings.Fields(`0 -0 1 -1 2 1.0 1e0 1E+1 10 0.1 0.10000000000000001 0.09999999999999999999 1.00000000000000000001 0.5 -0.5 1e-400 1e400 -1e400
			9007199254740992 9007199254740993 999999999999999`),
		"<string>": {"<name>", `"äö"`, `"\ud83d\ude00"`, `"a\"]"`, `"2026-02-03"`, `"2026-02-30"`, `"1"`},
		"<leaf>":   {"<number>", "<number>", "<string>", "<string>", "null", "true", "false"},
		"<value>": {
			"<leaf>", "<leaf>", "<leaf>", "<leaf>", "<leaf>", "<leaf>", "[]", "{ }", "[<value>]", "[ <value> , <leaf>\n]",
			"{<name>:<value>}", "{<name> : <leaf>,<name>:<value>}", `{"a":<leaf>,"b":<leaf>,"ab":<leaf>}`,
		},
		"<type>":   {`"null"`, `"boolean"`, `"number"`, `"integer"`, `"string"`, `"array"`, `"object"`},
		"<schema>": {"true", "false", "{}", "{<own>}", "{<own>}", "{<own>}", "{<own>,<own>}", "{<own>,<own>}", "{<others>}", "{<own>,<others>}"},
		"<own>": {
			`"type":<type>`, `"type":["null",<type>]`, `"type":["integer",<type>]`, `"const":<value>`, `"enum":[<string>,<value>]`, `"const":<name>,"enum":["a","b"]`,
			`"format":"date"`, `"pattern":"^a"`, `"minLength":<count>`, `"maxLength":<count>`, `"multipleOf":0.5`,
			`"minimum":<number>`, `"maximum":<number>`, `"exclusiveMinimum":<number>`, `"exclusiveMaximum":<number>`,
			`"minimum":<count>,"exclusiveMinimum":<count>`, `"maximum":<count>,"exclusiveMaximum":<count>`, `"minimum":1,"exclusiveMinimum":true`,
			`"minItems":<count>`, `"maxItems":<count>`, `"uniqueItems":true`, `"minProperties":<count>`, `"maxProperties":<count>`,
			`"required":[<name>]`, `"required":["a","b"]`, `"dependentRequired":{"a":["b"]}`,
		},
		"<others>": {
			`"properties":{<name>:<schema>}`, `"properties":{"a":<schema>},"additionalProperties":<schema>,"required":["b"]`, `"additionalProperties":<schema>`,
			`"patternProperties":{"^a":<schema>},"properties":{"a":<schema>},"additionalProperties":false`, `"items":<schema>`, `"items":{"$ref":"#"}`,
			`"allOf":[<schema>,<schema>]`, `"anyOf":[<schema>,<schema>]`, `"oneOf":[<schema>,<schema>,<schema>]`, `"not":<schema>`,
			`"if":<schema>,"then":<schema>,"else":<schema>`, `"if":<schema>,"else":<schema>`, `"$ref":"#/definitions/x"`, "<rare>",
		},
		"<rare>": {
			`"$ref":"#"`, `"contains":<schema>`, `"items":[<schema>]`, `"prefixItems":[<schema>]`, `"propertyNames":<schema>`, `"dependencies":{"a":["b"]}`,
			`"dependentSchemas":{"a":<schema>}`, `"unevaluatedProperties":false`, `"unevaluatedItems":false`, `"$dynamicRef":"#/definitions/x"`, `"$recursiveRef":"#"`,
		},
		"<root>": {`{"definitions":{"x":<schema>},<own>}`, `{"definitions":{"x":<schema>},<others>}`, `{"definitions":{"x":<schema>},<others>,<own>}`, `{"definitions":{"x":<schema>},<others>,<others>}`},
	}
	drafts = []*jsonschema.Draft{jsonschema.Draft4, jsonschema.Draft6, jsonschema.Draft7, jsonschema.Draft7, jsonschema.Draft2019, jsonschema.Draft2020}
)

func (d drawer) fill(template string) string {
	return place.ReplaceAllStringFunc(template, func(name string) string { return d.fill(choices[name][d.IntN(len(choices[name]))]) })
}

// agree compares the verdicts on a text, and returns whether it was accepted.
func agree(t *testing.T, schema string, s *jsonschema.Schema, r *Rule, text string) bool {
	v, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	c := check{Tape: jsontape.Of([]byte(text))}
	defer c.Free()
	fits, err := c.fits(r, 0, 0), s.Validate(v)
	accepted := r.Accepts([]byte(text))
	if !c.unsure && fits != (err == nil) || accepted != (fits && !c.unsure) {
		t.Fatalf("draft %d: %s fits %s: %t, accepted: %t; the library says %v", s.DraftVersion, text, schema, fits, accepted, err)
	}
	return accepted
}

// drawSchema returns a nil rule if the draft does not allow the schema, or it has none.
func (d drawer) drawSchema() (string, *jsonschema.Schema, *Rule) {
	text := d.fill("<root>")
	s, err := compile(drafts[d.IntN(len(drafts))], text)
	if err != nil {
		return text, nil, nil
	}
	return text, s, Of(s)
}

func TestRulesAgreeWithTheLibrary(t *testing.T) {
	verdicts := map[bool]int{}
	for _, seed := range testkit.Seeds(t, 3000) {
		d := drawer{rand.New(rand.NewPCG(seed, 0))}
		schema, s, r := d.drawSchema()
		for i := 0; r != nil && i < 40; i++ {
			verdicts[agree(t, schema, s, r, d.fill("<value>"))]++
		}
	}
	if min(verdicts[true], verdicts[false]) < 20_000 {
		t.Errorf("too few verdicts: %v", verdicts)
	}
}

func FuzzRulesAgreeWithTheLibrary(f *testing.F) {
	f.Add(uint64(1), `{"a":[1.5,"x\n",{"b":null}],"b":-1e3}`)
	huge := regexp.MustCompile(`[eE][+-]?\d{4}`) // the library would compute all digits
	f.Fuzz(func(t *testing.T, seed uint64, text string) {
		schema, s, r := drawer{rand.New(rand.NewPCG(seed, 0))}.drawSchema()
		if r != nil && jsontext.Value(text).IsValid(jsontext.AllowDuplicateNames(true)) && !huge.MatchString(text) {
			agree(t, schema, s, r, text)
		}
	})
}

func TestEachOfManyRequiredMembersCounts(t *testing.T) {
	var names, members []string
	for i := range 300 {
		names, members = append(names, fmt.Sprintf(`"%d"`, i)), append(members, fmt.Sprintf(`"%d":0`, i))
	}
	for _, n := range []int{127, 128, 300} {
		s, err := compile(jsonschema.Draft7, `{"required":[`+strings.Join(names[:n], ",")+`]}`)
		if err != nil {
			t.Fatal(err)
		}
		but := "{" + strings.Join(members[:n-1], ",")
		if r := Of(s); !r.Accepts([]byte(but+","+members[n-1]+"}")) || r.Accepts([]byte(but+","+members[0]+"}")) {
			t.Errorf("the last of %d members is not told", n)
		}
	}
}
