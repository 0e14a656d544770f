// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"fmt"
	"math"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// sendConfig holds the settings with which all producers of a [Kafka] send their batches.
type sendConfig struct {
	compressor kgo.Compressor // nil: none
	linger     time.Duration
	limit      func(topic string) int32 // of a batch, in bytes
	timeoutMs  int32                    // how long a broker may wait for its replicas
	unknown    int                      // retries while the brokers do not know the topic
	counted    bool                     // a hook counts the bytes of requests
}

// defaultLinger is the default of Config.Linger.
const defaultLinger = 5 * time.Millisecond

// unlessLingerIsSet returns the extra wait d if the linger has its default, and otherwise 0. A program that sets the
// linger itself does not expect any longer wait.
func (w *sendConfig) unlessLingerIsSet(d time.Duration) time.Duration {
	if w.linger != defaultLinger {
		return 0
	}
	return d
}

// newSendConfig reads the client's producer options. If an option works only when franz-go builds the batches (the
// fallback path), the result needs names that option. Otherwise needs is "".
func newSendConfig(cl *kgo.Client) (w sendConfig, needs string, err error) {
	for _, o := range []struct {
		name   string
		option any
		usual  any
	}{
		{"kgo.DisableIdempotentWrite", kgo.DisableIdempotentWrite, false},
		{"kgo.RequiredAcks", kgo.RequiredAcks, kgo.AllISRAcks()},
		{"kgo.TransactionalID", kgo.TransactionalID, ""},
		{"kgo.RecordPartitioner", kgo.RecordPartitioner, partitioner{}},
		{"kgo.StreamingCompression", kgo.StreamingCompression, false},
		{"kgo.ManualFlushing", kgo.ManualFlushing, false},
		{"kgo.RecordRetries", kgo.RecordRetries, int64(math.MaxInt64)},
		{"kgo.RecordDeliveryTimeout", kgo.RecordDeliveryTimeout, time.Duration(0)},
	} {
		if cl.OptValue(o.option) != o.usual {
			return w, o.name, nil
		}
	}
	if hooked(cl, func(h kgo.Hook) bool {
		switch h.(type) {
		case kgo.HookProduceBatchWritten, kgo.HookProduceRecordBuffered, kgo.HookProduceRecordPartitioned,
			kgo.HookProduceRecordUnbuffered:
			return true
		}
		return false
	}) {
		return w, "a hook of kgo.WithHooks for records or batches", nil
	}
	linger, ok1 := cl.OptValue(kgo.ProducerLinger).(time.Duration)
	limit, ok2 := cl.OptValue(kgo.ProducerBatchMaxBytesFn).(func(string) int32)
	timeout, ok3 := cl.OptValue(kgo.ProduceRequestTimeout).(time.Duration)
	unknown, ok4 := cl.OptValue(kgo.UnknownTopicRetries).(int64)
	codecs, ok5 := cl.OptValue(kgo.ProducerBatchCompression).([]kgo.CompressionCodec)
	if !ok1 || !ok2 || !ok3 || !ok4 || !ok5 {
		return w, "an unrecognized client option", nil
	}
	w = sendConfig{linger: linger, limit: limit, timeoutMs: int32(timeout.Milliseconds()), unknown: int(unknown), counted: hooked(cl, countsBytes)}
	if w.compressor, _ = cl.OptValue(kgo.WithCompressor).(kgo.Compressor); w.compressor == nil {
		if w.compressor, err = kgo.DefaultCompressor(codecs...); err != nil {
			return w, "", fmt.Errorf("set compression up: %w", err)
		}
	}
	return w, "", nil
}

// hooked reports whether the function kind returns true for any hook of a client.
func hooked(cl *kgo.Client, kind func(kgo.Hook) bool) bool {
	hooks := reflect.ValueOf(cl.OptValue(kgo.WithHooks)) // its type is not exported
	for i := range hooks.Len() {
		if kind(hooks.Index(i).Interface()) {
			return true
		}
	}
	return false
}
