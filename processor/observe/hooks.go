// SPDX-License-Identifier: Apache-2.0

package observe

import "github.com/millrace/millrace/topic"

// An Interceptor may change the records that a task reads and writes. One of the functions may be nil.
type Interceptor struct {
	Read  func(*Intercepted) error // called before a record is decoded
	Write func(*Intercepted) error // called after a record is encoded, before its partition is chosen
}

// Intercepted is a record as an [Interceptor] sees it. The interceptor may replace Key, Value, Timestamp and Headers,
// or append to them. It must not overwrite their elements, and must not retain the record or its bytes.
type Intercepted struct {
	Topic     string
	Partition int32 // -1 in Write, and for a global table
	Offset    int64 // -1 in Write
	Internal  bool  // Topic is a repartition topic of the application

	Key, Value []byte // nil is a null
	Timestamp  int64  // ms since the Unix epoch
	Headers    topic.Headers
}

// Taken is an input record as a processor.Trace sees it: a task has taken it from its queue, and has not decoded it
// yet.
type Taken struct {
	Application string
	Task        TaskID
	Topic       string
	Partition   int32
	Offset      int64
	Timestamp   int64  // ms since the Unix epoch
	Key, Value  []byte // nil is a null; read-only
	Headers     []topic.Header
}
