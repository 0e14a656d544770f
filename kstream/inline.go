// SPDX-License-Identifier: Apache-2.0

package kstream

import "github.com/millrace/millrace/internal/dsl/table"

// Instantiating the window operators here lets programs inline their per-record helpers: see ktable/inline.go.
var _ = []any{table.AggregateTime[int, int], table.AggregateSession[int, int], table.AggregateCount[int, int]}
