// SPDX-License-Identifier: Apache-2.0

package clientmetrics

import (
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A Client is the sender of a request.
type Client struct {
	Principal, ID             string
	Software, SoftwareVersion string // as reported in ApiVersions
	Address, Port             string

	instance string
}

func instanceText(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// selectors are the client properties that a subscription can match.
var selectors = map[string]func(*Client) string{
	"client_instance_id":      func(c *Client) string { return c.instance },
	"client_id":               func(c *Client) string { return c.ID },
	"client_software_name":    func(c *Client) string { return c.Software },
	"client_software_version": func(c *Client) string { return c.SoftwareVersion },
	"client_source_address":   func(c *Client) string { return c.Address },
	"client_source_port":      func(c *Client) string { return c.Port },
}

// A Pattern chooses clients by one property.
type Pattern struct {
	property func(*Client) string
	whole    *regexp.Regexp
}

// ParsePattern parses "client_id=billing-.*". The expression has Go's syntax and must match the whole value.
func ParsePattern(text string) (p Pattern, ok bool) {
	name, expr, _ := strings.Cut(text, "=")
	property, expr := selectors[strings.TrimSpace(name)], strings.TrimSpace(expr)
	if _, err := regexp.Compile(expr); err != nil || property == nil || expr == "" {
		return p, false
	}
	whole, err := regexp.Compile("^(?:" + expr + ")$")
	return Pattern{property, whole}, err == nil
}

// A Subscription selects clients and the metrics that they must push.
type Subscription struct {
	Metrics  []string // prefixes of metric names; "*" selects all metrics
	Interval time.Duration
	Match    []Pattern // a client must match all of these patterns
}

const (
	allMetrics = "*"
	// longestInterval is the upper limit of a client's push interval. A client without a subscription asks for one
	// again at this interval.
	longestInterval = 5 * time.Minute
)

func (s *Subscription) matches(c *Client) bool {
	return !slices.ContainsFunc(s.Match, func(p Pattern) bool { return !p.whole.MatchString(p.property(c)) })
}

// A plan is the union of the subscriptions that match a client.
type plan struct {
	id       int32 // changes with the plan, and is stable across restarts
	metrics  []string
	interval time.Duration
}

func planFor(c *Client, all []Subscription) plan {
	o := plan{interval: longestInterval}
	for _, s := range all {
		if s.matches(c) {
			o.metrics, o.interval = append(o.metrics, s.Metrics...), min(o.interval, s.Interval)
		}
	}
	slices.Sort(o.metrics)
	if o.metrics = slices.Compact(o.metrics); slices.Contains(o.metrics, allMetrics) {
		o.metrics = []string{allMetrics}
	}
	o.id = int32(crc32.ChecksumIEEE(fmt.Appendln(nil, c.instance, o.metrics, o.interval)))
	return o
}

func (o plan) wants(metric string) bool {
	return slices.ContainsFunc(o.metrics, func(prefix string) bool { return prefix == allMetrics || strings.HasPrefix(metric, prefix) })
}
