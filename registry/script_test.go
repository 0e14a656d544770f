// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/registry"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var quiet = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// inMemory starts a broker, and returns the config of a registry on it.
func inMemory(t testing.TB) (registry.Config, *broker.Broker) {
	b := must(broker.Open(t.Context(), broker.Config{Logger: quiet}))
	t.Cleanup(func() { b.Close() })
	return registry.Config{Brokers: b.Bootstrap(), ClientOptions: []kgo.Opt{kgo.Dialer(b.Dial)}, Topic: "_schemas", Logger: quiet}, b
}

func open(t testing.TB, cfg registry.Config) *registry.Registry {
	t.Helper()
	r, err := registry.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	return r
}

func client(t testing.TB, cfg registry.Config, more ...kgo.Opt) *kgo.Client {
	cl := must(kgo.NewClient(slices.Concat(cfg.ClientOptions, more, []kgo.Opt{kgo.SeedBrokers(cfg.Brokers...), kgo.DefaultProduceTopic(cfg.Topic)})...))
	t.Cleanup(cl.Close)
	return cl
}

func produce(t testing.TB, cl *kgo.Client, key, value []byte) {
	must(cl.ProduceSync(t.Context(), &kgo.Record{Key: key, Value: value}).First())
}

func records(t testing.TB, cfg registry.Config) []*kgo.Record {
	return must((&topicreader.Reader{Client: client(t, cfg), Topic: cfg.Topic}).Read(t.Context())).Records
}

func record(name, fields string) string {
	return `{"type":"record","name":"` + name + `","fields":[` + fields + `]}`
}

func member(schema string) string { return fmt.Sprintf(`"schema":%q`, schema) }

const fieldA = `{"name":"a","type":"int"}`

// schemas are the abbreviations of scripts. A question mark follows a field with a default.
var schemas = strings.NewReplacer(
	"$ab?", member(record("R", fieldA+`,{"name":"b","type":"int","default":0}`)),
	"$ab", member(record("R", fieldA+`,{"name":"b","type":"int"}`)),
	"$a", member(record("R", fieldA)),
	"$int", member(`"int"`),
	"$outer", member(record("O", `{"name":"r","type":"R"}`))+`,"references":[{"name":"R","subject":"s","version":-1}]`,
	"$resolved", member(record("O", `{"name":"r","type":`+record("R", fieldA)+`}`)),
	"$proto", member(`syntax = "proto3"; message M { int32 a = 1; }`)+`,"schemaType":"PROTOBUF"`,
)

// ask sends "METHOD PATH BODY".
func ask(h http.Handler, request string) (status int, answer any) {
	parts := strings.SplitN(schemas.Replace(request)+" ", " ", 3)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(parts[0], "http://localhost"+parts[1], strings.NewReader(strings.TrimSuffix(parts[2], " "))))
	_ = json.Unmarshal(w.Body.Bytes(), &answer) // nil without content
	return w.Code, answer
}

// expect runs "REQUEST => JSON", where objects of the answer may have more members, or "REQUEST => !CODE PART OF THE MESSAGE".
func expect(t testing.TB, h http.Handler, line string) {
	t.Helper()
	request, want, _ := strings.Cut(line, " => ")
	status, got := ask(h, request)
	ok := status < 300
	if refusal, refused := strings.CutPrefix(want, "!"); refused {
		code, message, _ := strings.Cut(refusal, " ")
		want, ok = `{"error_code":`+code+`}`, code[:3] == fmt.Sprint(status) && strings.Contains(fmt.Sprint(got), message)
	}
	var part any
	if err := json.Unmarshal([]byte(schemas.Replace(want)), &part); err != nil || !ok || !holds(got, part) {
		t.Errorf("%.300s\ngot %d %.500s", line, status, must(json.Marshal(got)))
	}
}

func holds(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		for name, value := range want {
			ok = ok && holds(object[name], value)
		}
		return ok
	case []any:
		list, ok := got.([]any)
		return ok && slices.EqualFunc(list, want, holds)
	}
	return got == want
}

// compacted copies to a new topic the records that compaction leaves in the end: the last of each key, and no tombstone.
func compacted(t testing.TB, cfg registry.Config) registry.Config {
	all, last := records(t, cfg), map[string]*kgo.Record{}
	for _, r := range all {
		last[string(r.Key)] = r
	}
	cfg.Topic += "-c"
	open(t, cfg).Close() // creates the topic
	cl := client(t, cfg)
	for _, r := range all {
		if last[string(r.Key)] == r && len(r.Value) > 0 {
			produce(t, cl, r.Key, r.Value)
		}
	}
	return cfg
}

// Each paragraph of the files is a test on an empty registry, with its name in the first line.
func TestScripts(t *testing.T) {
	for _, file := range must(filepath.Glob("testdata/*.txt")) {
		for script := range strings.SplitSeq(strings.TrimSpace(string(must(os.ReadFile(file)))), "\n\n") {
			lines := strings.Split(script, "\n")
			t.Run(lines[0][2:], func(t *testing.T) { run(t, lines[1:]) })
		}
	}
}

func run(t *testing.T, lines []string) {
	cfg, _ := inMemory(t)
	r := open(t, cfg)
	for _, line := range lines {
		switch verb, rest, _ := strings.Cut(line, " "); verb {
		case "RECORD":
			key, value, _ := strings.Cut(schemas.Replace(rest), " ")
			produce(t, client(t, cfg), []byte(key), append([]byte(nil), value...))
		case "COMPACT":
			cfg = compacted(t, cfg)
			fallthrough
		case "RESTART":
			r = open(t, cfg)
		default:
			expect(t, r, line)
		}
	}
}
