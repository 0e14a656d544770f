// SPDX-License-Identifier: Apache-2.0

// Package order restores the order of event time behind a repartition topic.
//
// A topology is to behave as if one thread merged all source partitions by time, and pushed each record through all
// operators. That merge is a sort by [Key]. Each task that writes a repartition topic does so in this order, and puts the
// key into a header. The task that reads a partition holds the records in a [Buffer], with a queue for each writer, and
// takes the lowest key once no lower one can come.
//
//	writer 0 -- 1 4 7 --+                        +- 1 4 7 -+
//	                    +-- 1 4 7 2 3 -- Buffer -+         +-- 1 2 3, and 4 once writer 1 has passed it
//	writer 1 -- 2 3 ----+                        +- 2 3 ---+
//
// A writer's own records say how far it is. For those that write nothing, a [Tracker] derives a [Watermark] from the
// group's committed offsets and the ends of the partitions. So writers send nothing but their records.
//
// Nothing here reads a clock. The only I/O is that of a buffer that spills. docs/internals/decisions/event-time-order.md
// has the reasons for the design.
package order
