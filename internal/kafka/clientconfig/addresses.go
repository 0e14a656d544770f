// SPDX-License-Identifier: Apache-2.0

// Package clientconfig turns flags and settings into the connection settings of a client: broker addresses, TLS, SASL
// and OAuth tokens. It also has small security helpers that the HTTP servers share.
package clientconfig

import "strings"

// Addresses splits a comma-separated list of addresses.
func Addresses(list string) []string {
	var all []string
	for a := range strings.SplitSeq(list, ",") {
		if a = strings.TrimSpace(a); a != "" {
			all = append(all, a)
		}
	}
	return all
}
