// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	perAddress = "max.connections.per.ip"
	hostLimits = "max.connections.per.ip.overrides"
)

// HostLimits returns the per-host connection limits, keyed by host name or address.
func (d *Defaults) HostLimits() map[string]int {
	limits, _ := parseHostLimits(d.Text(hostLimits))
	return limits
}

// parseHostLimits parses "localhost:100,[::1]:5". The brackets around an IPv6 address are optional.
func parseHostLimits(value string) (_ map[string]int, ok bool) {
	limits := make(map[string]int)
	for _, e := range Elements(value) {
		i := strings.LastIndexByte(e, ':')
		n, err := strconv.ParseUint(strings.TrimSpace(e[i+1:]), 10, 31)
		if i < 1 || err != nil {
			return nil, false
		}
		limits[strings.Trim(e[:i], "[] ")] = int(n)
	}
	return limits, true
}

func checkHostLimits(name, value string) error {
	if _, ok := parseHostLimits(value); !ok {
		return invalid(name, value, "Expected a list of HOST:CONNECTIONS")
	}
	return nil
}

// OnListener returns the name that an option has on one listener.
func OnListener(listener, name string) string {
	return listenerPrefix + strings.ToLower(listener) + "." + name
}

const (
	listenerPrefix  = "listener.name."
	maxListenerName = 255
)

// findOnListener is the inverse of [OnListener]: it returns the option that a listener-prefixed name refers to, or nil.
func findOnListener(name string) *Option {
	listener, _, _ := strings.Cut(strings.TrimPrefix(name, listenerPrefix), ".")
	for o := range Options(kmsg.ConfigResourceTypeBroker) {
		if o.perListener && len(listener) <= maxListenerName && name == OnListener(listener, o.Broker) {
			own := *o
			own.Broker, own.Unlisted = name, true
			return &own
		}
	}
	return nil
}
