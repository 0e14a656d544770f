// SPDX-License-Identifier: Apache-2.0

// Package clientconfig is the way to a cluster: the addresses of its brokers, TLS and SASL.
package clientconfig

import "strings"

// Addresses are those of a list, separated by commas.
func Addresses(list string) []string {
	var all []string
	for a := range strings.SplitSeq(list, ",") {
		if a = strings.TrimSpace(a); a != "" {
			all = append(all, a)
		}
	}
	return all
}
