// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/statestore/budget"

// A Budget is the memory limit of all stores of a process together. The engine derives one from its own memory limit,
// and opens all stores with it. Its methods BlockCache and WriteBuffers return the shares of a [Budgeted] backend.
type Budget = budget.Budget

// NewBudget makes a budget of limit bytes.
func NewBudget(limit int64) *Budget { return budget.New(limit) }

// defaultCache is the limit of a store's cache without a budget, in bytes.
const defaultCache = 16 << 20
