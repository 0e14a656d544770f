// SPDX-License-Identifier: Apache-2.0

// Package records implements the commands that write and read records: produce, which reads lines or JSON, and consume,
// which prints in a user-defined format.
package records
