// SPDX-License-Identifier: Apache-2.0

// Package tasks decides which tasks a streams group has (KIP-1071), and which member runs each.
//
// [Check] validates a topology. [NewLayout] holds it against the topics that exist, which gives the tasks and the
// internal topics to create. [Assign] spreads the tasks over the members. All are pure functions, and no result depends
// on the order of a map. Package group leads the members to their targets.
package tasks
