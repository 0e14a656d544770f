// SPDX-License-Identifier: Apache-2.0

// Package invariant supports assertions that are too costly for a normal build. They are enabled by -tags invariants,
// as in CI.
package invariant
