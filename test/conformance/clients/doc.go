// SPDX-License-Identifier: Apache-2.0

// Package clients runs common Kafka clients through the same scenarios on the bundled broker and on Apache Kafka, and
// compares what each client observed. It has only tests; "make test-clients" runs them all.
//
// A program is a set of scenarios written with one client. The programs for franz-go, sarama and kafka-go are in this
// package, which also drives librdkafka's kcat and Apache Kafka's own tools. The Python and JavaScript programs are in
// the directories python and node.
//
// A program gets the address of a broker without topics, and reports outcomes. An outcome is a JSON object with a
// scenario, a step and a result, and contains no ids or times that differ between runs. Steps that do the same thing
// have the same name in all programs. If a client does not support a step, its program omits the step, or has a
// substitute with another name. For example, kcat and kafka-go cannot pause a partition, so they leave it "unread".
//
// The outcomes on both brokers must be equal. They must also equal the program's outcomes in testdata/outcomes.jsonl,
// which were recorded from Apache Kafka ("make test-clients CLIENTFLAGS=-rewrite" records them again). Each line of the
// file has a step, an outcome and the programs that got this outcome. So a step on which two programs differ has two
// lines.
//
// TestSecured does the same on brokers with TLS, SASL, ACLs and quotas, with testdata/secured.jsonl. Its steps are
// written once, as client-independent requests called errands, and each client has a small program that executes any
// errand (errand_test.go).
//
// The tests named TestCluster, in the files cluster_*, run several brokers and need MILLRACE_TIER=long. They state
// their expectations in code and record no outcomes.
//
// A program that is unavailable (no interpreter, an unreachable package registry) is skipped with a message that says
// what to install.
package clients
