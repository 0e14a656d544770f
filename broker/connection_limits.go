// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/server"
)

// limitConnections keeps the server's connection and socket limits up to date with the broker's configs.
func (b *Broker) limitConnections(ctx context.Context) {
	var hosts map[string]int
	var addresses map[netip.Addr]int
	b.watchConfigs(func(d *conf.Defaults) {
		if now := d.HostLimits(); !maps.Equal(now, hosts) {
			hosts, addresses = now, b.resolveLimits(ctx, now)
		}
		limits := &server.Limits{
			Total: int(d.Int("max.connections")), PerListener: make(map[string]int),
			PerAddress: int(d.Int("max.connections.per.ip")), Addresses: addresses,
			SendBuffer: int(d.Int("socket.send.buffer.bytes")), ReceiveBuffer: int(d.Int("socket.receive.buffer.bytes")),
		}
		for _, l := range b.listeners {
			name := conf.OnListener(l.Name, "max.connections")
			if _, err := conf.Find(kmsg.ConfigResourceTypeBroker, name); err == nil {
				limits.PerListener[l.Name] = int(d.Int(name))
			}
		}
		b.server.SetLimits(limits)
	})
}

// resolveTimeout limits the total time for resolving host names.
const resolveTimeout = 5 * time.Second

// resolveLimits converts limits by host name into limits by address. An address with several names gets the highest
// limit.
func (b *Broker) resolveLimits(ctx context.Context, hosts map[string]int) map[netip.Addr]int {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	limits := make(map[netip.Addr]int)
	for host, limit := range hosts {
		all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			b.log.Warn("a host of max.connections.per.ip.overrides is skipped", "host", host, "err", err)
		}
		for _, addr := range all {
			addr = addr.Unmap().WithZone("")
			limits[addr] = max(limits[addr], limit)
		}
	}
	return limits
}
