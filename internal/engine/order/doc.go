// SPDX-License-Identifier: Apache-2.0

// Package order restores event-time order downstream of a repartition topic.
//
// A topology should behave as if one thread merged all source partitions by time and pushed each record through all
// operators. That merge is a sort by [Key]. Each task that writes a repartition topic does so in key order, and puts
// the key into a record header, the [Stamp]. The task that reads a partition holds the records in a [Buffer], with one
// queue per writer, and takes the lowest key once no lower key can arrive.
//
//	writer 0 -- 1 4 7 --+                        +- 1 4 7 -+
//	                    +-- 1 4 7 2 3 -- Buffer -+         +-- 1 2 3, and 4 once writer 1 has passed it
//	writer 1 -- 2 3 ----+                        +- 2 3 ---+
//
// A writer's own records show its progress. For writers that send nothing, a [Tracker] derives a [Watermark] from the
// group's committed offsets and the end offsets of the partitions. Writers therefore need no control messages.
//
// In this package, "key" means a [Key], not the key of a Kafka record. The seen time of a record is when this instance
// first knew that the record was on the broker.
//
// The package reads no clock, and its only I/O is a buffer spilling to disk.
// docs/internals/decisions/event-time-order.md explains the design.
package order
