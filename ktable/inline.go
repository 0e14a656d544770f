// SPDX-License-Identifier: Apache-2.0

package ktable

import "github.com/millrace/millrace/internal/dsl/table"

// A program compiles the generic operators of package table itself, but cannot import that internal package. The
// operators call small helpers for each record. The program can inline a helper only if this package's export data has
// the helper's body, which the compiler puts there if it has inlined the helper here. Instantiating the operators below
// makes it do so. The linker drops these instances.
var _ = []any{table.Suppress[int, int], table.JoinForeign[int, int, int, int, int], table.NewGlobal[int, int]}
