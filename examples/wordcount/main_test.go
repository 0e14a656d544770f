// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/testkit"
)

// The tests of this package run the program as a user does: the built binary,
// killed and started again, beside other brokers and other instances. What they
// know of a run they have from its progress file, its log and its broker.

// source is the directory of the program.
const source = "examples/wordcount"

// scratch is a folder for all tests of the process.
var scratch string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "wordcount-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	scratch = dir
	code := m.Run()
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	_ = os.RemoveAll(dir) // what is left lies among temporary files
	os.Exit(code)
}

// corpusBytes is how much text a test counts.
func corpusBytes() int64 {
	if testkit.Long() {
		return 200e6
	}
	return 6e6
}
