// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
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
	check(t, filepath.WalkDir("state", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		source, err := os.ReadFile(path)
		if strings.Contains(string(source), "((constructor") {
			t.Errorf("%s has a C constructor", path)
		}
		return err
	}))
}
