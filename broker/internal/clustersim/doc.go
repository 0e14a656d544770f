// SPDX-License-Identifier: Apache-2.0

// Package clustersim has only tests: the cores of a cluster under one seeded queue of events.
//
// The quorum, the controller and the rules of leaders and followers are the real ones, and the metadata lies on disks
// that lose what was not synced. The logs of partitions, the network and the clocks are models. After each event
// the properties of Kafka's replication protocol are checked. A failure names its seed, which SEED=n runs first.
package clustersim
