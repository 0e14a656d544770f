// SPDX-License-Identifier: Apache-2.0

package kstream

import "github.com/millrace/millrace/internal/flow"

// This function adds to those of processor/inline.go, which cannot import flow.
var _ = func(here flow.Place) {
	here.Enter()
	here.Resume()
}
