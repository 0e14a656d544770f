// SPDX-License-Identifier: Apache-2.0

// Program app is Millrace's side of NEXMark. It is separate from benchmarks/app because the queries are slow to
// compile.
package main

import (
	"fmt"
	"os"

	"github.com/millrace/millrace/benchmarks/internal/app"
	"github.com/millrace/millrace/benchmarks/nexmark/queries"
)

func main() {
	if err := app.Run(os.Args[1:], os.Stdin, os.Stdout, queries.Build); err != nil {
		fmt.Fprintln(os.Stderr, "app:", err)
		os.Exit(1)
	}
}
