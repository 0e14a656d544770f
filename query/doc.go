// SPDX-License-Identifier: Apache-2.0

// Package query reads the tables and stores of a running application. Kafka Streams calls this interactive queries.
//
//	clicks := kstream.From(t, topic.Of[string, Click]("clicks"))
//	counts := clicks.GroupByKey().Count("counts")
//	app, err := processor.Start(ctx, t, cfg)
//	…
//	n, ok, err := query.Table(app, counts).Get(ctx, "alice")
//
// [Index] finds rows by value instead of by key.
//
// Any instance can query the whole application. It forwards requests to the instances that own the other tasks, which
// must serve [Handler] at the address in their [processor.Queries]. [github.com/millrace/millrace.Start] does this when
// Config.HTTP is set.
//
// # Consistency
//
// Queries see only committed state. Within a partition, a result reflects exactly one commit, and never an older commit
// than an earlier result did. To see the effects of a record that you have just written, pass [After]. The query then
// waits for the record and triggers an early commit.
//
// A key is reported as absent only by an instance that owns its task and has restored it. While a task is moving or
// restoring, a query waits. If its context ends first, it returns an [*UnavailableError] with the reason for the wait.
// An interrupted scan ends with an error. With [Stale], a standby responds in place of an owner that does not.
//
// # Keys in other partitions
//
// A query first looks for a key in the partition that Kafka's Java client and this module choose for it. Other
// producers may hash differently, and partitions may have been added. So if a table reads a topic that other programs
// write, a key that is missing from its partition is looked up in the other partitions too.
package query
