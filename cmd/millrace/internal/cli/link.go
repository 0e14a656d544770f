// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// Link converts the flags to the config with which the stream-processing engine connects to Kafka for a group.
func (f *Flags) Link(group string) (kafkaio.Config, error) {
	cfg := kafkaio.Config{Brokers: clientconfig.Addresses(f.Brokers), Group: group, ClientID: "millrace", Dialer: f.Dial}
	var err error
	if cfg.SASL, err = f.credentials(); err != nil {
		return cfg, Usagef("%v", err)
	}
	cfg.TLS, err = f.TLSConfig()
	return cfg, err
}

// GiveUpWhenAway returns a callback for kafkaio.Config.OnUnreachable. Once the cluster has been unreachable for
// --timeout, the callback calls stop to end a long-running command.
func (f *Flags) GiveUpWhenAway(stop context.CancelCauseFunc) func(cause error) {
	var away atomic.Pointer[time.Timer]
	return func(cause error) {
		if cause == nil {
			if t := away.Swap(nil); t != nil {
				t.Stop()
			}
			return
		}
		t := time.AfterFunc(f.Timeout, func() { stop(fmt.Errorf("%w within %v: %w", ErrUnreachable, f.Timeout, cause)) })
		if !away.CompareAndSwap(nil, t) {
			t.Stop()
		}
	}
}
