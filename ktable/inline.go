// SPDX-License-Identifier: Apache-2.0

package ktable

import "github.com/millrace/millrace/internal/dsl/table"

// A program compiles the generic operators of package table itself, but cannot import that package. So it can inline
// their small helpers, which run for each record, only if the export data of this package has the helpers' bodies. The
// compiler writes a body there if it has inlined the function here. These instances make it do so. The linker drops
// them.
var _ = []any{table.Suppress[int, int], table.JoinForeign[int, int, int, int, int], table.NewGlobal[int, int]}
