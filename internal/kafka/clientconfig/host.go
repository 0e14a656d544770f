// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// CheckHost rejects a request without TLS that arrives on the loopback interface but names another host. A web page
// from another site can send such a request by making its own name resolve to this machine (DNS rebinding). A listener
// that requires credentials does not need this check.
func CheckHost(r *http.Request) error {
	if r.TLS != nil || !isLoopback(r) || isLocalName(r.Host) {
		return nil
	}
	return fmt.Errorf("this loopback address was requested under the name %.200q: use localhost or an IP address", r.Host)
}

// isLoopback reports whether a request arrived on a loopback address.
func isLoopback(r *http.Request) bool {
	at, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return ok && at.IP.IsLoopback()
}

func isLocalName(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil || host == "localhost" || strings.HasSuffix(host, ".localhost")
}
