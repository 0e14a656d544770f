// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
	"github.com/millrace/millrace/registry"
)

// Each client of a schema registry works on an empty one. The programs are in the folder registry.
func TestRegistry(t *testing.T) {
	t.Run("franz-go", registryByFranz)
	t.Run("confluent-python", func(t *testing.T) {
		onRegistry(t, nil, pythonFrom(t.Context(), t, "registry"), "registry/client.py")
	})
	for _, name := range []string{"confluent", "kafkajs"} {
		t.Run(name+"-node", func(t *testing.T) {
			onRegistry(t, []string{"NODE_PATH=" + filepath.Join(nodeFrom(t.Context(), t, "registry"), "node_modules")}, "node", "registry/"+name+".js")
		})
	}
	t.Run("spring-java", func(t *testing.T) {
		jars, err := kafkanode.Jars("clients-registry-java", "Spring's client of a schema registry", "test", "conformance", "clients", "registry", "pom.xml")
		if err != nil {
			testkit.Missing(t, fmt.Errorf("the client in Java can't be installed: %w", err))
		}
		onRegistry(t, nil, "java", "-ea", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(jars, "*"), "registry/Spring.java")
	})
}

// emptyRegistry starts a registry and returns its URL.
func emptyRegistry(t *testing.T) string {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	b, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	r, err := registry.Open(t.Context(), registry.Config{Brokers: b.Bootstrap(), Listen: "127.0.0.1:0", Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	return r.URL()
}

// onRegistry runs a program with the URL of an empty registry as its last argument.
func onRegistry(t *testing.T, env []string, program string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, append(args, emptyRegistry(t))...)
	cmd.Env = append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func registryByFranz(t *testing.T) {
	cl, err := sr.NewClient(sr.URLs(emptyRegistry(t)))
	if err != nil {
		t.Fatal(err)
	}
	want := func(want any) func(any, error) {
		return func(got any, err error) {
			t.Helper()
			if diff := cmp.Diff(want, got); err != nil || diff != "" {
				t.Fatalf("error %v, difference (-want +got):\n%s", err, diff)
			}
		}
	}
	for _, name := range []string{".", ".go"} {
		ctx := sr.InContext(t.Context(), name)
		schema := sr.Schema{Schema: `"int"`, SchemaMetadata: &sr.SchemaMetadata{Properties: map[string]string{"owner": "ann"}}}
		first, err := cl.CreateSchema(ctx, "a/b", schema)
		want(schema)(first.Schema, err)
		want(schema)(cl.SchemaByID(ctx, 1))
		want(schema.Schema)(cl.SchemaTextByVersion(ctx, "a/b", -1))
		want(first)(cl.LookupSchema(ctx, "a/b", schema))
		want([]sr.SubjectSchema{first})(cl.AllSchemas(ctx))
		want([]sr.ContextID{{Context: name, ID: 1}})(cl.SchemaIDsByGUID(ctx, first.GUID))

		other := sr.Schema{Schema: `{"type":"string"}`, Type: sr.TypeJSON}
		checked, err := cl.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), "a/b", -2, other)
		want(1)(len(checked.Messages), err)
		_, err = cl.CreateSchema(ctx, "a/b", other)
		if e, ok := errors.AsType[*sr.ResponseError](err); !ok || e.StatusCode != http.StatusConflict {
			t.Fatalf("an incompatible schema: %v, want the status 409", err)
		}
		none := []sr.CompatibilityResult{{Subject: "a/b", Level: sr.CompatNone}}
		want(none)(cl.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, "a/b"), nil)
		want(2)(cl.RegisterSchema(ctx, "a/b", other, -1, -1))
		want(none)(cl.ResetCompatibility(ctx, "a/b"), nil)

		want([]sr.ModeResult{{Mode: sr.ModeImport}})(cl.SetMode(sr.WithParams(ctx, sr.Force), sr.ModeImport), nil)
		want(70)(cl.RegisterSchema(ctx, "a/b", sr.Schema{Schema: `"long"`}, 70, 7))
		want([]int{1, 2, 7})(cl.DeleteSubject(ctx, "a/b", sr.SoftDelete))
		want([]int{1, 2, 7})(cl.DeleteSubject(ctx, "a/b", sr.HardDelete))
	}
	want(nil)(nil, cl.DeleteContext(t.Context(), ".go"))
	want([]string{"."})(cl.Contexts(t.Context()))
}
