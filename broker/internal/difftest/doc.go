// SPDX-License-Identifier: Apache-2.0

// Package difftest has only tests. They send the same requests, valid and invalid, for every advertised API key and
// version, to the bundled broker and to a real Apache Kafka 4.4.0, and compare the responses field by field.
//
// A test case is a script that runs against both brokers, which are called nodes here. Each case has its own topics and
// groups. The function compare in flatten_test.go filters out meaningless differences by these rules:
//
//   - Values that vary between runs are replaced by symbols: ids of topics, members, producers and sessions, ports, and
//     wall-clock times. Error texts are compared word for word, with the exceptions in texts_test.go.
//   - List elements are matched by their key, not by position. If a topic appears twice, its partitions are merged.
//   - If the error codes of an element differ, only that difference is reported. If one node lacks an element, its
//     fields are not compared.
//   - The size of offset records in the log is not compared, because they contain node-specific ids.
//   - A leader hint of -1 and a hint at node 0, which does not exist, both mean no hint.
//   - Keys that only Kafka advertises are not differences.
//
// Requests to which Kafka does not respond (null records in Produce, a duplicate resource in AlterConfigs) are not
// sent.
//
// A second pair of nodes has SASL and ACLs: authorization_test.go sends every advertised key as users with different
// permissions. Its differences are in testdata/authorization.txt.
//
// Each accepted difference is a line in testdata/exceptions.txt, with its reason. An unlisted difference fails the
// test, and so does a line that matches nothing. DIFFTEST=pattern runs only the cases whose name matches the regular
// expression; unmatched lines are then allowed. MILLRACE_TIER=long tries the long lists of invalid values at every
// version, not only at the highest.
package difftest
