// SPDX-License-Identifier: Apache-2.0

// Package chaos has only tests. They run clusters of "millrace broker" processes under load from franz-go clients and
// an exactly-once application, and inject faults. At the end they compare the responses that the clients received with
// the brokers' data.
//
// The tests need Linux. As root they run in their own temporary network and mount namespaces. Otherwise, or without the
// ip command, they run on loopback and neither cut links nor fill disks.
//
// A failing test prints its seed, and a directory with the brokers' logs and data and the clients' log.
//
//	MILLRACE_TIER=long      ten minutes of faults, and more rounds of the other tests
//	MILLRACE_PREVIOUS=path  the binary of the previous build, for the upgrade test
//	SEED=n                  the same faults in the same order; the timing of the processes still differs
//	CHAOS_DURATION=2m       how long faults are injected
//	CHAOS_BINARY=path       the binary to test, instead of one built from this tree
package chaos
