// SPDX-License-Identifier: Apache-2.0

package kstream

import "github.com/millrace/millrace/internal/dsl/table"

// These instances let programs inline the per-record helpers of the window operators: see ktable/inline.go.
var _ = []any{table.AggregateTime[int, int], table.AggregateSession[int, int], table.AggregateCount[int, int]}
