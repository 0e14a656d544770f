// SPDX-License-Identifier: Apache-2.0

// Package tasks decides which tasks a streams group has (KIP-1071), and which member runs each.
//
// [Check] validates a topology. [NewLayout] matches it against the existing topics to derive the tasks and the internal
// topics to create. [Assign] spreads the tasks over the members. All are pure functions, and no result depends on map
// iteration order. Package group reconciles the members with their targets.
package tasks
