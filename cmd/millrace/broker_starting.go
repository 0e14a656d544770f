// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/app/monitor"
)

var errStarting = errors.New("the broker is starting: it is recovering its logs, or waiting for the other brokers of its cluster")

// openMonitored opens a broker, which may wait a long time for its cluster. Meanwhile it serves health probes and
// process metrics at addr, unless addr is empty. It also returns addr with the port that was actually used.
func openMonitored(ctx context.Context, cfg broker.Config, addr string) (b *broker.Broker, bound string, err error) {
	m, err := monitor.Listen(addr, monitor.NewRegistry(), cfg.Logger)
	if err != nil {
		return nil, "", err
	}
	defer m.Close()
	m.Serve(monitor.Checks{Healthy: func() error { return errStarting }})
	if m != nil {
		cfg.Logger.Info("metrics", "url", "http://"+m.Addr()+"/metrics")
	}
	b, err = broker.Open(ctx, cfg)
	return b, m.Addr(), err
}
