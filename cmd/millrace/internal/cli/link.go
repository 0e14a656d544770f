// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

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

// A Link is the connection of a long-running command to an application's cluster.
type Link struct {
	Config kafkaio.Config
	Client *kgo.Client
}

// WithLink runs fn once a broker has responded. The context of fn ends if the cluster is unreachable for --timeout.
func (f *Flags) WithLink(ctx context.Context, app string, fn func(context.Context, Link) error) error {
	cl, err := f.Client(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	cfg, err := f.Link(app)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	cfg.OnUnreachable = f.GiveUpWhenAway(stop)
	err = fn(ctx, Link{cfg, cl})
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, ErrUnreachable) && !errors.Is(err, cause) {
		return errors.Join(cause, err)
	}
	return err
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
