// SPDX-License-Identifier: Apache-2.0

// Package upgrade has tests alone: of what a release promises for the
// data that it leaves behind. testdata has a folder for each release that is held to,
// named after its commit, whose files are never changed:
//
//   - pebble.tar.zst and rocksdb.tar.zst are data directories that the release has
//     written, by make.sh, and results.txt is what comes of an undisturbed run.
//   - job is the program that has written them. It compiles with today's code, too. That of 30fd65b2 is in
//     internal/released/testdata and can't move: stores of generic types have its import path in their form.
//   - broker.tar.zst and cluster.tar.zst have users, ACLs, quotas, schemas and connectors,
//     which package site has stored. 94ee7f8 had none of these.
//
// The directory of 94ee7f8 also has source.tar.zst, the source of the release's engine, and instance, a program that is
// built with it for a rolling update.
//
// "What a release promises" in CONTRIBUTING.md says what to do when a test fails, and
// how a release is added.
package upgrade
