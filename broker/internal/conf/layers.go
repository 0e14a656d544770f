// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Setting is a value of an option, with the name under which it was set and its source.
type Setting struct {
	Name, Value string
	Source      kmsg.ConfigSource
}

// Defaults are the configs of the broker, which apply to all topics and groups that do not override them. The maps are
// never modified.
type Defaults struct {
	Node    map[string]string // set by clients on this broker
	Cluster map[string]string // set by clients on all brokers
	Static  map[string]string // from the broker's Config, keyed by the options' broker names
}

// Layers are the sources of a value, in order of precedence. The maps are never modified.
type Layers struct {
	Topic        map[string]string // set on one topic
	Group        map[string]string // set on one group
	Subscription map[string]string // set on one client metrics subscription
	*Defaults
}

// Settings lists the settings of an option in order of precedence, the effective one first.
func (l *Layers) Settings(o *Option) []Setting {
	var all []Setting
	add := func(from map[string]string, name string, source kmsg.ConfigSource) {
		if v, ok := from[name]; ok && name != "" {
			all = append(all, Setting{name, v, source})
		}
	}
	add(l.Topic, o.Topic, kmsg.ConfigSourceDynamicTopicConfig)
	add(l.Group, o.Group, kmsg.ConfigSourceGroupConfig)
	add(l.Subscription, o.Subscription, kmsg.ConfigSourceClientMetricsConfig)
	own := len(all)
	add(l.Node, o.Broker, kmsg.ConfigSourceDynamicBrokerConfig)
	add(l.Cluster, o.Broker, kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	if v := l.Static[o.Broker]; v != "" && v != o.Default {
		all = append(all, Setting{o.Broker, v, kmsg.ConfigSourceStaticBrokerConfig})
	}
	switch {
	case o.none, o.Broker == "", o.elsewhere.Name != "" && len(all) == own:
	case o.elsewhere.Name != "":
		all = append(all, o.elsewhere)
	default:
		all = append(all, Setting{o.Broker, o.Default, kmsg.ConfigSourceDefaultConfig})
	}
	return all
}

// Value returns the effective value of an option and its source.
func (l *Layers) Value(o *Option) (string, kmsg.ConfigSource) {
	if all := l.Settings(o); len(all) > 0 {
		return all[0].Value, all[0].Source
	}
	return o.Default, kmsg.ConfigSourceDefaultConfig
}

// Listed returns the options to include when describing a resource: the options of its kind, plus any that are set on
// individual listeners.
func (l *Layers) Listed(kind kmsg.ConfigResourceType) []*Option {
	all := slices.Collect(Options(kind))
	if kind == kmsg.ConfigResourceTypeBroker {
		names := make(map[string]string)
		for _, set := range []map[string]string{l.Node, l.Cluster, l.Static} {
			maps.Copy(names, set)
		}
		for _, name := range slices.Sorted(maps.Keys(names)) {
			if o := findOnListener(name); o != nil {
				all = append(all, o)
			}
		}
	}
	return slices.DeleteFunc(all, func(o *Option) bool {
		_, source := l.Value(o)
		return o.Unlisted && source == kmsg.ConfigSourceDefaultConfig
	})
}

// StaticValue returns the value of an option without the overrides set by clients.
func (d *Defaults) StaticValue(o *Option) string {
	v, _ := (&Layers{Defaults: &Defaults{Static: d.Static}}).Value(o)
	return v
}

// valid returns the first valid value of an option. Values are checked when clients set them, but the metadata file may
// have been edited by hand, so an invalid value is skipped. Values from the broker's Config are validated elsewhere.
func (l *Layers) valid(o *Option) string {
	for _, s := range l.Settings(o) {
		if s.Source == kmsg.ConfigSourceDefaultConfig {
			break
		}
		if s.Source == kmsg.ConfigSourceStaticBrokerConfig || o.Check(s.Name, s.Value) == nil {
			return strings.TrimSpace(s.Value)
		}
	}
	return o.Default
}

// values reads the options of one kind of resource by name. The names must be in the table.
type values struct {
	Layers
	kind kmsg.ConfigResourceType
}

func (v *values) string(name string) string { return v.valid(find(v.kind, name)) }

func (v *values) number(name string) int64 {
	n, _ := strconv.ParseInt(v.string(name), 10, 64)
	return n
}

func (v *values) float(name string) float64 {
	f, _ := strconv.ParseFloat(v.string(name), 64)
	return f
}

// duration returns an option in ms as a Duration, capped at the longest Duration.
func (v *values) duration(name string) time.Duration {
	return time.Duration(min(v.number(name), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// With returns a copy of the given configs in which name has the given value. A nil value removes name.
func With(set map[string]string, name string, value *string) map[string]string {
	set = maps.Clone(set)
	if set == nil {
		set = make(map[string]string)
	}
	if value == nil {
		delete(set, name)
	} else {
		set[name] = *value
	}
	return set
}
