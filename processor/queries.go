// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"crypto/tls"
	"net/http"
	"time"
)

// Queries configures how the instances of an application query each other's stores, see package query. All instances
// need the same Token, and either all or none use TLS.
type Queries struct {
	// Address is the host:port at which the other instances reach this one, and where the program serves
	// query.Handler or the console. If it serves them under a path prefix, append that: "shop-0:8080/admin". Default:
	// none, so this instance's stores cannot be queried remotely.
	Address string
	// Token is the bearer token that every request must carry. Default: requests are not authenticated.
	Token string
	// TLS is the client configuration for requests to the other instances. Default: plain HTTP.
	TLS *tls.Config
}

// client returns the HTTP client for requests to the other instances. It keeps many idle connections, because each open
// scan needs its own, and a busy service would otherwise keep closing and reopening them.
func (q Queries) client() *http.Client {
	return &http.Client{Transport: &http.Transport{
		TLSClientConfig: q.TLS, MaxIdleConnsPerHost: 1024, IdleConnTimeout: time.Minute, DisableCompression: true,
	}}
}
