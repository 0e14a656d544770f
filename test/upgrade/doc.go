// SPDX-License-Identifier: Apache-2.0

// Package upgrade has only tests. They check that the current code can use the data that earlier releases wrote.
// testdata has a directory for each supported release, named after its commit, whose files never change:
//
//   - pebble.tar.zst and rocksdb.tar.zst are data directories that the release wrote when make.sh ran. results.txt is
//     the output of an uninterrupted run.
//   - job is the program that wrote them. It also compiles with the current code. The job of release 30fd65b2 must stay
//     in internal/released/testdata, because its stored data contains that import path.
//   - broker.tar.zst and cluster.tar.zst hold users, ACLs, quotas, schemas and connectors, as created by package site.
//     Release 94ee7f8 had none of these features.
//
// The directory of 94ee7f8 has two more entries. source.tar.zst is the source of that release's engine. The program in
// the directory instance is built with that engine, to test a rolling update.
//
// "What a release promises" in CONTRIBUTING.md says what to do when a test fails, and how to add a release.
package upgrade
