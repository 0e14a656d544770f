// SPDX-License-Identifier: Apache-2.0

package socket

import (
	"context"
	"net"
	"net/netip"
	"syscall"
)

// Listen is [net.Listen] with [Unpaced]. The connections inherit the setting.
func Listen(network, address string) (net.Listener, error) {
	return (&net.ListenConfig{Control: Unpaced}).Listen(context.Background(), network, address)
}

// Unpaced is the Control of a [net.Dialer] or a [net.ListenConfig]. It has a socket of a loopback address send at once.
// Where the system's congestion control is BBR, each packet would wait for a timer, although no network is shared.
// Other addresses keep what the operator has chosen.
func Unpaced(_, address string, c syscall.RawConn) error {
	if a, err := netip.ParseAddrPort(address); err != nil || !a.Addr().IsLoopback() {
		return nil //nolint:nilerr // a wildcard, or no address of IP
	}
	return c.Control(unpace)
}
