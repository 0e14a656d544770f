// SPDX-License-Identifier: Apache-2.0

package topic

import (
	"errors"
	"time"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

// Windowed returns the topic of that name for the results of windows of a size, with keys
// as Kafka Streams writes and reads them: see [window.TimeKey]. K and V are encoded as in
// [Of]; for values in JSON add .Values(serde.JSON[V]()).
func Windowed[K, V any](name string, size time.Duration) Topic[window.Key[K], V] {
	keys, err := serde.ForKey[K]()
	return windowed[window.Key[K], V](name, window.TimeKey(keys, size), err, topicdef.Caller())
}

// WindowedBy is [Windowed] for the windows of a rule. Calendar windows need it, because their sizes differ.
func WindowedBy[K, V any](name string, spec window.TimeSpec) Topic[window.Key[K], V] {
	keys, err := serde.ForKey[K]()
	return windowed[window.Key[K], V](name, window.Keys(keys, spec), errors.Join(err, spec.Check()), topicdef.Caller())
}

// Sessions returns the topic of that name for the results of sessions, with keys as Kafka
// Streams writes and reads them: see [window.SessionKeys] and [Windowed].
func Sessions[K, V any](name string) Topic[window.SessionKey[K], V] {
	keys, err := serde.ForKey[K]()
	return windowed[window.SessionKey[K], V](name, window.SessionKeys(keys), err, topicdef.Caller())
}

func windowed[K, V any](name string, keys serde.Serde[K], keyErr error, pc uintptr) Topic[K, V] {
	t := &topicdef.Untyped{Name: name, Keys: serdeconv.Erase(keys), KeyErr: keyErr, PC: pc}
	t.FindValues(serdecore.TypeOf[V]())
	return Topic[K, V](t.Ref())
}
