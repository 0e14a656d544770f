// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFindsWhatDoesNotCompileElsewhere(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":         "module example.com/m\n\ngo 1.27\n",
		"a.go":           "package m\n\nvar A = b()\n",
		"b_linux.go":     "package m\n\nfunc b() int { return 1 }\n",
		"b_windows.go":   "package m\n\nfunc b() int { return \"1\" }\n",
		"b_unix_test.go": "package m\n\nimport \"testing\"\n\nfunc TestB(t *testing.T) { b() }\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for platform, want := range map[string]string{"linux/arm64": "", "windows/amd64": "b_windows.go:3", "darwin/arm64": "undefined: b"} {
		problems, err := check(dir, ".", platform)
		got := strings.Join(problems, "\n")
		if err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, %v; want %q", platform, got, err, want)
		}
	}
}
