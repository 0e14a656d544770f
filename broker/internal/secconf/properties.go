// SPDX-License-Identifier: Apache-2.0

// Package secconf holds the server.properties settings for listeners, TLS and SASL. They come in any order and refer to
// each other, so they are validated one by one and interpreted together. No error quotes a secret.
package secconf

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ErrUnknown is returned for a name that this package does not handle, and ErrIgnored for a name that has no effect on
// this broker.
var (
	ErrUnknown = errors.New("unknown")
	ErrIgnored = errors.New("ignored")
)

// Properties holds validated values. It is never modified.
type Properties map[key]string

// A key is a parsed name of the form listener.name.LISTENER.MECHANISM.name. Listener and mechanism are in upper case,
// and may be empty.
type key struct{ listener, mechanism, name string }

func keyOf(name string) key {
	rest, ok := strings.CutPrefix(name, "listener.name.")
	if !ok {
		return key{name: name}
	}
	listener, rest, _ := strings.Cut(rest, ".")
	switch mechanism, name, _ := strings.Cut(rest, "."); strings.ToLower(mechanism) {
	case "plain", "scram-sha-256", "scram-sha-512", "oauthbearer", "gssapi":
		return key{strings.ToUpper(listener), strings.ToUpper(mechanism), name}
	}
	return key{listener: strings.ToUpper(listener), name: rest}
}

// With returns p with one more value.
func (p Properties) With(name, value string) (Properties, error) {
	k := keyOf(name)
	check := checkOf(k)
	if check == nil {
		return p, ErrUnknown
	}
	if value != "" || k.name == "listeners" {
		if err := check(value); err != nil {
			return p, fmt.Errorf("%.200s: %w", name, err)
		}
	}
	next := make(Properties, len(p)+1)
	maps.Copy(next, p)
	next[k] = value
	return next, nil
}

// Listeners returns the names of the listeners that have values of their own.
func (p Properties) Listeners() (names []string) {
	for k := range p {
		if k.listener != "" {
			names = append(names, k.listener)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Addresses returns the addresses in "listeners" or "advertised.listeners", except the controller listeners.
func (p Properties) Addresses(name string) []Address {
	all, _ := parseAddresses(p[key{name: name}])
	return slices.DeleteFunc(all, func(a Address) bool { return p.IsController(a.Listener) })
}

// Address returns the address of one listener among [Properties.Addresses], or "".
func (p Properties) Address(name, listener string) string {
	for _, a := range p.Addresses(name) {
		if a.Listener == listener {
			return a.Addr
		}
	}
	return ""
}

// IsController reports whether a listener is for Kafka's controllers. This broker does not use such listeners.
func (p Properties) IsController(listener string) bool {
	return listener == "CONTROLLER" || slices.Contains(list(strings.ToUpper(p[key{name: "controller.listener.names"}])), listener)
}

// Protocol returns the protocol of a listener from listener.security.protocol.map, or else the listener's own name.
func (p Properties) Protocol(listener string) (protocol string, ok bool) {
	mapped, _ := parseProtocols(p[key{name: "listener.security.protocol.map"}])
	if protocol, ok = mapped[listener]; ok {
		return protocol, true
	}
	return listener, slices.Contains(protocols, listener)
}

// A View holds the values for one listener and mechanism. The most specific value wins.
type View struct {
	all                 Properties
	listener, mechanism string
}

// For returns the view of a listener and a mechanism. Either may be empty.
func (p Properties) For(listener, mechanism string) View { return View{p, listener, mechanism} }

// Text returns the most specific value of any of names, which are synonyms, or "".
func (v View) Text(names ...string) string {
	for _, k := range []key{{listener: v.listener, mechanism: v.mechanism}, {listener: v.listener}, {}} {
		for _, k.name = range names {
			if value := v.all[k]; value != "" {
				return value
			}
		}
	}
	return ""
}

// Own returns the value that is set for exactly this listener and mechanism, or "".
func (v View) Own(name string) string { return v.all[key{v.listener, v.mechanism, name}] }

// List returns the elements of a comma-separated value.
func (v View) List(name string) []string { return list(v.Text(name)) }

// Int returns a number, or 0.
func (v View) Int(name string) int64 {
	n, _ := strconv.ParseInt(v.Text(name), 10, 64)
	return n
}

// Duration returns a number of units, or 0.
func (v View) Duration(name string, unit time.Duration) time.Duration {
	return min(time.Duration(v.Int(name)), math.MaxInt64/unit) * unit
}

func list(value string) (elements []string) {
	for e := range strings.SplitSeq(value, ",") {
		if e = strings.TrimSpace(e); e != "" {
			elements = append(elements, e)
		}
	}
	return elements
}
