// SPDX-License-Identifier: Apache-2.0

package processor

import "github.com/millrace/millrace/processor/observe"

// An Interceptor sees the records that an application reads and writes, as bytes, and may change them. See
// [Config.Interceptors]. One of its two functions may be nil:
//
//	processor.Interceptor{
//		Read:  func(r *processor.Intercepted) error { … }, // before the record is decoded
//		Write: func(r *processor.Intercepted) error { … }, // after it is encoded, before its partition is chosen
//	}
//
// Interceptors apply to the topics of sources, global tables and sinks, and to repartition topics. They do not apply to
// changelogs or dead letters: a dead letter is the unchanged input record, and Read sees it again when it is replayed.
//
// An error or panic in Read goes to Config.OnDecodeError, and one in Write to Config.OnProduceError. Workers call the
// functions concurrently and wait for them. After a crash, interceptors see some records again.
type Interceptor = observe.Interceptor

// Intercepted is a record as an [Interceptor] sees it. The interceptor may replace the fields Key, Value, Timestamp and
// Headers, or append to them. It must not overwrite their elements, and must not retain the record or its bytes. The
// fields Topic, Partition, Offset and Internal, which marks a repartition topic, are read-only.
type Intercepted = observe.Intercepted
