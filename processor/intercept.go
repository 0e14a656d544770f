// SPDX-License-Identifier: Apache-2.0

package processor

import "github.com/millrace/millrace/internal/engine/task"

// An Interceptor sees the records that an application reads and writes, as bytes, and may change them: see
// [Config.Interceptors]. It has two functions, one of which may be nil:
//
//	processor.Interceptor{
//		Read:  func(r *processor.Intercepted) error { … }, // before the record is decoded
//		Write: func(r *processor.Intercepted) error { … }, // after it is encoded, before its partition is chosen by its key
//	}
//
// They see the topics of sources, global tables and sinks, and repartition topics. They see neither changelogs nor dead
// letters: a dead letter is the record as its topic has it, and Read sees it again at a replay.
//
// An error or a panic of Read meets the policy for records that cannot be decoded, one of Write that for records that cannot
// be written. Workers call the functions concurrently and wait for them. After a crash they see records again.
type Interceptor = task.Interceptor

// Intercepted is a record as an [Interceptor] sees it. The function may replace Key, Value, Timestamp and Headers, or append to
// them. It must not overwrite their elements, and must not keep the record or its bytes. Topic, Partition, Offset and
// Internal, which marks a repartition topic, are for reading only.
type Intercepted = task.Intercepted
