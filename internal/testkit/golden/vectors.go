// SPDX-License-Identifier: Apache-2.0

// Package golden runs tests from files of results that were recorded from other engines.
package golden

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Vectors runs a subtest for each JSON file in testdata/golden, and passes it the decoded contents. The function wanted
// selects the files by name. If GOLDEN_DIR is set, Vectors reads the files in GOLDEN_DIR/folder instead.
func Vectors[V any](t *testing.T, folder string, wanted func(name string) bool, run func(t *testing.T, v *V)) {
	t.Helper()
	dir := filepath.Join("testdata", "golden")
	if d := os.Getenv("GOLDEN_DIR"); d != "" {
		dir = filepath.Join(d, folder)
	}
	paths, err := filepath.Glob(filepath.Join(dir, "*.json"))
	paths = slices.DeleteFunc(paths, func(path string) bool { return !wanted(filepath.Base(path)) })
	if err != nil || len(paths) == 0 {
		t.Fatalf("no vectors in %s: %v", dir, err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".json"), func(t *testing.T) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			v := new(V)
			if err := json.Unmarshal(text, v); err != nil {
				t.Fatal(err)
			}
			run(t, v)
		})
	}
}
