// SPDX-License-Identifier: Apache-2.0

// Package meta holds a broker's metadata: topics, configs, users, ACLs, quotas, features and producer ids.
//
// An [Image] is one version of the metadata, and a [Record] is one change. [Image.Apply] is a pure function from an
// image and records to the next image. It uses no clock, randomness or I/O, so the same records give the same image on
// every broker. Images are immutable and share their unchanged rows.
//
// The [Store] does the I/O. It makes one change at a time durable in the metadata file (docs/reference/metadata.md),
// and then publishes the new image to readers, which take no lock. In a cluster a [Proposer] replaces the file, and the
// metadata also includes brokers and partition states.
package meta
