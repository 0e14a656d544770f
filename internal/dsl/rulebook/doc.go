// SPDX-License-Identifier: Apache-2.0

// Package rulebook keeps the rules of cep.DetectFrom: which version of each rule holds at which event time. It knows
// rules only as text.
//
// Every instance reads the topic of rules into a [Book], a global store. Each task follows the book with a [Cursor].
// The history stays on disk, so memory grows with the number of rules, and not with the number of changes.
// docs/reference/rules.md has the formats.
package rulebook
