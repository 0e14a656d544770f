// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/statestore/budget"

// A Budget is the memory limit of all stores of a process together. The engine derives one from its own memory limit,
// and opens all stores with it. A [Budgeted] backend gets its shares, in bytes, from BlockCache and WriteBuffers.
type Budget = budget.Budget

// NewBudget makes a budget of limit bytes.
func NewBudget(limit int64) *Budget { return budget.New(limit) }

// defaultCache is the limit of a store's cache without a budget, in bytes.
const defaultCache = 16 << 20
