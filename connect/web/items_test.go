// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"net/url"
	"strings"
	"testing"
)

func FuzzItemsAreThoseOfTheStandardLibrary(f *testing.F) {
	for _, seed := range []string{`[1, {"a":{"b":"x"}}]`, "{\n\"a\": [1]}", `[1,]`, `]`, `[[]] 2`, `{"a":1,"b":"\u00e4"}`} {
		f.Add([]byte(seed), "a")
	}
	f.Fuzz(func(t *testing.T, body []byte, name string) {
		items, err := split("json", bytes.Clone(body))
		for _, item := range items {
			if !json.Valid(item) || bytes.ContainsAny(item, "\r\n") {
				t.Errorf("the item %q is not a line of JSON", item)
			}
		}
		field := new(finder).find(body, name)
		if !jsontext.Value(body).IsValid() {
			return
		}
		var elements []json.RawMessage
		if json.Unmarshal(body, &elements) != nil || elements == nil {
			elements = []json.RawMessage{body}
		}
		if err != nil || len(items) != len(elements) {
			t.Errorf("split = %q, %v; want %d items", items, err, len(elements))
		}
		var fields map[string]json.RawMessage
		if json.Unmarshal(body, &fields) == nil && name != "" && !strings.Contains(name, ".") && !bytes.Equal(field, fields[name]) {
			t.Errorf("find = %q, want %q", field, fields[name])
		}
	})
}

func FuzzALinkStaysOnItsServer(f *testing.F) {
	for _, seed := range []string{`<?key=k&p=2>; rel="next"`, `<//api.example:443//b>; rel=next`, `<https://api.example@other.example/>; rel=next`} {
		f.Add(seed)
	}
	base, _ := url.Parse("https://api.example/a?key=k")
	f.Fuzz(func(t *testing.T, header string) {
		page := resolve(base, nextOf([]string{header}))
		if page == nil {
			return
		}
		again := store(page, base).restore(base)
		if again == nil || again.Host != base.Host || again.Query().Encode() != page.Query().Encode() {
			t.Errorf("%v is restored as %v", page, again)
		}
	})
}

func TestAKeyIsFoundWithoutAnAllocation(t *testing.T) {
	f, value := new(finder), []byte(`{"a":[1],"user":{"name":"ann","id":"7"}}`)
	if n := testing.AllocsPerRun(100, func() { f.text(value, "user.id") }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
