// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"net/http"
	"net/http/pprof"
)

// Profiles returns the HTTP handlers for --pprof, keyed by URL pattern, or nil if the flag is off. They are here and
// not in a library package, because importing net/http/pprof changes the whole program's http.DefaultServeMux.
func Profiles(on bool) map[string]http.Handler {
	if !on {
		return nil
	}
	return map[string]http.Handler{
		"GET /debug/pprof/":        http.HandlerFunc(pprof.Index),
		"GET /debug/pprof/profile": http.HandlerFunc(pprof.Profile),
		"GET /debug/pprof/trace":   http.HandlerFunc(pprof.Trace),
	}
}
