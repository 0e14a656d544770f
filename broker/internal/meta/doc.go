// SPDX-License-Identifier: Apache-2.0

// Package meta has all that a broker knows beside its logs: topics, configs, users, ACLs, quotas, features and
// producer ids.
//
// The core is [Image.Apply]: an image and records go in, the next image comes out. It has no clock, randomness
// or I/O, so the same records give the same image everywhere. Images never change, and share the rows that
// they have in common.
//
// The [Store] is the shell. It makes one change at a time durable in the metadata file
// (docs/reference/metadata.md), and then shows the new image to readers, who take no lock. In a cluster a
// [Proposer] takes the place of the file, and the metadata has brokers and the states of partitions too.
package meta
