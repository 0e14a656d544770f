// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

// asked are the parameters that a path needs.
var asked = map[string]string{
	"/api/stores/{store}/row":            "key=ann",
	"/api/stores/{store}/rows":           "limit=2",
	"/api/stores/{store}/rows#windows":   "key=ann",
	"/api/topics/{topic}/records":        "limit=5&contains=tea",
	"/api/topics/{topic}/records#bad":    "partition=x",
	"/api/stores/{store}/row#missing":    "key=nobody",
	"/api/stores/{store}/rows#no-such":   "nothing=1",
	"/api/groups/{group}#missing":        "",
	"/api/subjects/{subject}#missing":    "",
	"/api/topics/{topic}#missing":        "",
	"/api/stores/{store}/rows#not-there": "",
}

var names = strings.NewReplacer("{store}", "by-customer", "{topic}", "orders", "{group}", "shop", "{subject}", "orders-value")

// Each answer, of each path that is described, is as the description says, and has nothing that it does not say.
func TestAnswersAreAsDescribed(t *testing.T) {
	s := openShop(t, "")
	s.addSchemas(t)
	doc := description(t, s.ConsoleURL())
	for path, item := range doc.Paths.Map() {
		if item.Get == nil || strings.Contains(path, "{snapshot}") { // the stores of the shop are in memory
			continue
		}
		for name, content := range item.Get.Responses.Value("200").Value.Content {
			if name == "text/event-stream" {
				continue // the pages read them
			}
			answered(t, doc, s.ConsoleURL(), path, asked[path], name, content.Schema.Value, http.StatusOK)
		}
	}
	answered(t, doc, s.ConsoleURL(), "/api/stores/by-minute/windows", "key=ann", "application/json", doc.Components.Schemas["Windows"].Value, http.StatusOK)
	problem := doc.Components.Schemas["Problem"].Value
	for path, query := range asked {
		path, kind, _ := strings.Cut(path, "#")
		status := map[string]int{"bad": 400, "no-such": 400, "missing": 404, "not-there": 404}[kind]
		if status == 0 {
			continue
		}
		if kind == "missing" && query == "" || kind == "not-there" {
			path = strings.NewReplacer("{store}", "nothing", "{topic}", "nothing", "{group}", "nothing", "{subject}", "nothing").Replace(path)
		}
		answered(t, doc, s.ConsoleURL(), path, query, "application/problem+json", problem, status)
	}
}

// description loads the description, and has it allow only what it names.
func description(t *testing.T, address string) *openapi3.T {
	t.Helper()
	_, _, text := fetch(t, address+"openapi.json")
	var all any
	if err := json.Unmarshal(text, &all); err != nil {
		t.Fatal(err)
	}
	onlyNamed(all)
	text, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	doc, err := openapi3.NewLoader().LoadFromData(text)
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(context.Background()); err != nil {
		t.Fatal(err)
	}
	return doc
}

func onlyNamed(v any) {
	switch v := v.(type) {
	case []any:
		for _, x := range v {
			onlyNamed(x)
		}
	case map[string]any:
		if _, ok := v["properties"].(map[string]any); ok && v["type"] == "object" {
			v["additionalProperties"] = false
		}
		for _, x := range v {
			onlyNamed(x)
		}
	}
}

func fetch(t *testing.T, address string) (status int, kind string, text []byte) {
	t.Helper()
	resp, err := http.Get(address) //nolint:noctx // of this test's own server
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if text, err = io.ReadAll(resp.Body); err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, resp.Header.Get("Content-Type"), text
}

func answered(t *testing.T, doc *openapi3.T, address, path, query, kind string, schema *openapi3.Schema, status int) {
	t.Helper()
	if _, err := url.ParseQuery(query); err != nil {
		t.Fatal(err)
	}
	path = strings.TrimPrefix(names.Replace(path), "/") + "?" + query
	got, gotKind, text := fetch(t, address+path)
	if got != status || gotKind != kind {
		t.Errorf("%s: %d %s %s, want %d %s", path, got, gotKind, text, status, kind)
		return
	}
	lines := [][]byte{text}
	if kind == "application/x-ndjson" {
		lines = bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	}
	for _, line := range lines {
		var v any
		if err := json.Unmarshal(line, &v); err != nil {
			t.Errorf("%s: %v in %s", path, err, line)
		} else if err := doc.ValidateSchemaJSON(schema, v, openapi3.EnableJSONSchema2020()); err != nil {
			t.Errorf("%s: %v\n%s", path, err, line)
		}
	}
}
