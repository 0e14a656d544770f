// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/broker/internal/seglog"
)

// A Record is a record that a client wants to produce. Its slices are valid until [Config.CheckRecord] returns,
// and must not be modified.
type Record struct {
	Principal string // the producer's principal
	Topic     string
	Partition int32

	Timestamp  int64  // ms since the Unix epoch, as set by the producer
	Key, Value []byte // nil: null
	Headers    []Header
}

// A Header is a key and a value attached to a record.
type Header struct {
	Key   string
	Value []byte // nil: null
}

var errCheckPanicked = fmt.Errorf("%w: the broker's record check has failed, see its log", seglog.ErrInvalidRecord)

// recordCheck adapts [Config.CheckRecord] to the records of one batch. It returns nil if no check is configured.
func (b *Broker) recordCheck(principal, topic string, partition int32) func(seglog.Record) error {
	if b.cfg.CheckRecord == nil {
		return nil
	}
	var headers []Header
	return func(rec seglog.Record) (err error) {
		headers = headers[:0]
		for _, h := range rec.Headers {
			headers = append(headers, Header(h))
		}
		err = errCheckPanicked //nolint:wastedassign // it is the result after a panic
		defer b.recoverAndLog("the record check has panicked")
		if why := b.cfg.CheckRecord(Record{principal, topic, partition, rec.Timestamp, rec.Key, rec.Value, headers}); why != nil {
			return fmt.Errorf("%w: %.1000s", seglog.ErrInvalidRecord, strings.ToValidUTF8(why.Error(), "?"))
		}
		return nil
	}
}
