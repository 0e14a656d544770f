// SPDX-License-Identifier: Apache-2.0

// Program app is Millrace's side of the ordinary jobs.
package main

import "github.com/millrace/millrace/benchmarks/ordinary/jobs"

func main() { jobs.Main() }
