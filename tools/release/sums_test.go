// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The go.sum of a program also lists the modules that the tests of its imports need. Every program has the libraries
// that read Avro and ask a registry, because its console decodes the records of any topic.
func TestAStreamingProgramLacksTheProtobufCompilerAndTheJSONValidator(t *testing.T) {
	if testing.Short() {
		t.Skip("it may download modules")
	}
	streaming := sumsOf(t, "", "/agg", "/broker", "/cep", "/console", "/kstream", "/ktable", "/processor/testdriver", "/query", "/serde", "/topic", "/window")
	for _, library := range []string{"bufbuild/protocompile", "santhosh-tekuri/jsonschema"} {
		if strings.Contains(streaming, library) {
			t.Errorf("the go.sum of a streaming program has %s", library)
		}
	}
	if !strings.Contains(sumsOf(t, "/registry"), "bufbuild/protocompile") {
		t.Error("the go.sum of a program with a registry lacks protocompile, so the check above proves nothing")
	}
}

// sumsOf returns the tidy go.sum of a program that imports packages of the working tree.
func sumsOf(t *testing.T, packages ...string) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	dir, program := t.TempDir(), []byte("package main\n")
	for _, p := range packages {
		program = fmt.Appendf(program, "import _ %q\n", mainModule+p)
	}
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, "main.go"), program, 0o600)); err != nil {
		t.Fatal(err)
	}
	command(t, dir, nil, "cp", filepath.Join(root, "go.sum"), ".")
	command(t, dir, nil, "go", "mod", "init", "example.com/program")
	command(t, dir, nil, "go", "mod", "edit", "-require="+mainModule+"@v0.0.0", "-replace="+mainModule+"="+root)
	command(t, dir, nil, "go", "mod", "tidy")
	return command(t, dir, nil, "cat", "go.sum")
}
