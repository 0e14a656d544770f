// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The Prometheus client, which Pebble imports too, imports expvar. Its /debug/vars is not in our hands.
func TestImportingAddsNoHandlerToTheDefaultMux(t *testing.T) {
	for _, path := range []string{"/", "/debug/pprof/", "/debug/requests", "/metrics"} {
		if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, path, nil)); pattern != "" {
			t.Errorf("http.DefaultServeMux serves %s", pattern)
		}
	}
}

func TestNoCCodeRunsWhenAProgramIsLoaded(t *testing.T) {
	for _, pattern := range []string{"internal/app/malloc/*.*", "state/rocksdb/*.*"} {
		paths, err := filepath.Glob(pattern)
		if err != nil || len(paths) == 0 {
			t.Fatalf("Glob(%q) = %v, %v", pattern, paths, err)
		}
		for _, path := range paths {
			source, err := os.ReadFile(path)
			check(t, err)
			if strings.Contains(string(source), "((constructor") {
				t.Errorf("%s has a C constructor", path)
			}
		}
	}
}

func TestAFirstProgramImportsOneBackendAndNoTemplates(t *testing.T) {
	const pebble, rocksdb = "github.com/cockroachdb/pebble/v2", "github.com/millrace/millrace/state/rocksdb"
	for _, c := range []struct{ tags, used, unused string }{{"", pebble, rocksdb}, {"rocksdb", rocksdb, pebble}} {
		cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-buildvcs=false", "-tags="+c.tags, "./examples/hello")
		cmd.Env, cmd.Stderr = append(cmd.Environ(), "CGO_ENABLED=1"), os.Stderr
		out, err := cmd.Output()
		check(t, err)
		imports := strings.Fields(string(out))
		// Templates call methods by name, so the linker would keep all exported methods.
		for path, want := range map[string]bool{c.used: true, c.unused: false, "text/template": false, "encoding/gob": false} {
			if got := slices.Contains(imports, path); got != want {
				t.Errorf("with the tags %q, hello imports %s: %t, want %t", c.tags, path, got, want)
			}
		}
	}
}
