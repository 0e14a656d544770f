// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"net/http"
	"net/http/pprof"
)

// Profiles returns the handlers of --pprof by their patterns, none if it is off. They belong to the command:
// importing net/http/pprof changes http.DefaultServeMux, which a library must not do to a program.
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
