// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/verbatim"
)

// This function adds to those of processor/inline.go. A package passes on only the functions and types that its own generic
// code leads to, and that of processor does not lead to these.
var _ = func(here flow.Place, r *plan.Raw) []byte {
	here.Enter()
	here.Resume()
	plan.OwnHeaders(r, true)
	return verbatim.Clone(nil)
}
