// SPDX-License-Identifier: Apache-2.0

package site

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/file"
	"github.com/millrace/millrace/registry"
)

// Registry opens the schema registry.
func (s *Site) Registry(ctx context.Context) (*registry.Registry, error) {
	return registry.Open(ctx, registry.Config{ClientOptions: s.Options(), Logger: s.log})
}

// Call sends a request to a registry.
func Call(ctx context.Context, r http.Handler, method, path, body string) (status int, response string) {
	req := httptest.NewRequestWithContext(ctx, method, "http://localhost"+path, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	w := httptest.NewRecorder()
	r.ServeHTTP(w, req)
	return w.Code, strings.TrimSpace(w.Body.String())
}

// Order is the request that registers an Avro record with an id and further fields.
func Order(fields string) string {
	return fmt.Sprintf(`{"schema":%q}`, `{"type":"record","name":"Order","fields":[{"name":"id","type":"string"}`+fields+`]}`)
}

// A Schema is a version of a subject.
type Schema struct{ Subject, Request string }

// Schemas are registered in this order, so their ids count from 1. The subject "orders" has the level FULL.
var Schemas = []Schema{
	{"orders", Order("")},
	{"orders", Order(`,{"name":"cents","type":"long","default":0}`)},
	{"clicks", fmt.Sprintf(`{"schemaType":"PROTOBUF","schema":%q}`, `syntax = "proto3"; message Click { string page = 1; }`)},
	{"profiles", fmt.Sprintf(`{"schemaType":"JSON","schema":%q}`, `{"type":"object","properties":{"city":{"type":"string"}}}`)},
}

// Worker starts a worker, which runs the connectors of its config topic.
func (s *Site) Worker(ctx context.Context) (*connect.Worker, error) {
	plugins := append(file.Plugins(), connect.Plugin{Name: "numbers", Doc: "Counts on.", Value: numbers{}})
	return connect.Start(ctx, connect.Config{ClientOptions: s.Options(), ID: "worker", Plugins: plugins, Logger: s.log})
}

// Connectors copy numbers through a topic to a file in the working directory.
var Connectors = map[string]map[string]string{
	"count": {"connector.class": "numbers", "topic": "numbers"},
	"write": {"connector.class": "file-sink", "topics": "numbers", "path": numbersFile},
}

const (
	// Numbers is how many numbers the source sends each time that it starts.
	Numbers     = 5
	numbersFile = "numbers.txt"
)

// Written waits until the sink has written n numbers, and returns the first n.
func Written(ctx context.Context, n int) ([]string, error) {
	var lines []string
	err := Await(ctx, func() error {
		text, err := os.ReadFile(numbersFile)
		if lines = strings.Fields(string(text)); err == nil && strings.Count(string(text), "\n") < n {
			return fmt.Errorf("the sink has written %v, want %d numbers", lines, n)
		}
		return err
	})
	return lines[:min(n, len(lines))], err
}

// numbers is a source that counts on from its position.
type numbers struct{}

func (numbers) Read(ctx context.Context, _ *connect.Task, out connect.Output) error {
	part := connect.PartOf("counter", "only")
	var position struct{ Last int }
	if _, err := out.Position(part, &position); err != nil {
		return err
	}
	for range Numbers {
		position.Last++
		if err := out.Send(connect.Record{Value: fmt.Append(nil, position.Last)}); err != nil {
			return err
		}
	}
	if err := out.Mark(part, position); err != nil {
		return err
	}
	if err := out.Commit(); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}
