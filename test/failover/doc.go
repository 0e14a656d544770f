// SPDX-License-Identifier: Apache-2.0

// Package failover has only tests. They run an application, connectors, a mirror and a registry with default settings
// on three brokers in virtual time, and freeze, isolate, remove or crash each broker in turn. The faults therefore hit
// the controller, every coordinator, every leader and the first seed address. Other tests inject an
// UNKNOWN_SERVER_ERROR into a transaction.
//
// Each result must arrive exactly once, and within 15 s of its input. With -v the tests log the longest delay.
package failover
