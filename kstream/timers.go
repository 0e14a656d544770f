// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/keytimers"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/opaque"
	"github.com/millrace/millrace/processor"
)

// OnTimer gives a custom processor timers by key that follow event time. Pass it to [KStream.Process] next to the
// stores. The processor sets timers with [processor.Context.Timers], and f is called once for each of them. Like the
// processor's function, f may use stores, forward records and set timers.
//
// A timer fires when the processor's watermark reaches its time, before any record with that time. The timers are kept
// in the store <processor>-timers.
//
//	events.Process("watch", onEvent, carts, kstream.OnTimer(onIdle))
func OnTimer[K, K2, V2 any](f func(pc *processor.Context[K2, V2], t processor.Timer[K]) error) processor.StoreRef {
	return &timerRef{opaque.New(&plan.Store{}), keytimers.EventTime, f}
}

// OnWallTimer is like [OnTimer], for the timers of [processor.Context.WallTimers], which follow the wall clock. A timer
// whose time passes while its task is not running fires when the task starts. In a trial, these timers never fire. They
// are kept in the store <processor>-wall-timers.
func OnWallTimer[K, K2, V2 any](f func(pc *processor.Context[K2, V2], t processor.Timer[K]) error) processor.StoreRef {
	return &timerRef{opaque.New(&plan.Store{}), keytimers.WallClock, f}
}

type timerFunc[K, K2, V2 any] = func(*processor.Context[K2, V2], processor.Timer[K]) error

// A timerRef asks a processor to add a store for timers. Its own definition only records [processor.PerPartition].
type timerRef struct {
	opaque.Value[*plan.Store]
	clock keytimers.Clock
	f     any // a timerFunc
}
