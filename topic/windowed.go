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

// Windowed returns a topic for the results of time windows of the given size. Its keys have the format of Kafka
// Streams: see [window.TimeKey]. K and V are encoded as in [Of]. For JSON values, add .Values(serde.JSON[V]()).
func Windowed[K, V any](name string, size time.Duration) Topic[window.Key[K], V] {
	keys, err := serde.ForKey[K]()
	return windowed[window.Key[K], V](name, window.TimeKey(keys, size), err, topicdef.Caller())
}

// WindowedBy is like [Windowed], but takes the definition of the windows. Calendar windows need it, because their sizes
// vary.
func WindowedBy[K, V any](name string, spec window.TimeSpec) Topic[window.Key[K], V] {
	keys, err := serde.ForKey[K]()
	return windowed[window.Key[K], V](name, window.Keys(keys, spec), errors.Join(err, spec.Check()), topicdef.Caller())
}

// Sessions is like [Windowed], for the results of session windows. See [window.SessionKeys].
func Sessions[K, V any](name string) Topic[window.SessionKey[K], V] {
	keys, err := serde.ForKey[K]()
	return windowed[window.SessionKey[K], V](name, window.SessionKeys(keys), err, topicdef.Caller())
}

func windowed[K, V any](name string, keys serde.Serde[K], keyErr error, pc uintptr) Topic[K, V] {
	t := &topicdef.Untyped{Name: name, Keys: serdeconv.Erase(keys), KeyErr: keyErr, PC: pc}
	t.FindValues(serdecore.TypeOf[V]())
	return Topic[K, V](t.Ref())
}
