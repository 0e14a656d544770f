// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/statestore/budget"

// A Budget is the memory that all stores of a process may take together. The engine makes one from its memory limit, and
// opens all stores with it. A [Budgeted] backend asks for its own parts, in bytes, with BlockCache and WriteBuffers.
type Budget = budget.Budget

// NewBudget makes a budget of limit bytes.
func NewBudget(limit int64) *Budget { return budget.New(limit) }

// defaultCache is the limit of a store's cache without a budget, in bytes.
const defaultCache = 16 << 20
