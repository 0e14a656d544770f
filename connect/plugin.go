// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/app/options"
)

// A Plugin registers a connector, transform, predicate or converter under a name.
//
// Its options are the tagged exported fields of a struct, including the fields of embedded structs:
//
//	type Source struct {
//		URL      string        `connect:"url,required" doc:"The address to poll."`
//		Password string        `connect:"password,secret" alias:"connection.password" doc:"..."`
//		Every    time.Duration `connect:"poll.interval.ms" default:"1s" doc:"..."`
//		Format   string        `connect:"format" default:"lines" oneof:"lines,csv" doc:"..."`
//	}
//
// A field may be a string, a bool, a number, a time.Duration (in milliseconds, or with a unit), a []string
// (comma-separated), or a map[string]string (all options that start with its name and a dot). A zero field gets its
// default, even in a struct literal written in Go. If the struct has a method Check() error, it is called after the
// defaults are set. Check must not block, and its error should name the option.
type Plugin struct {
	Name    string   // the value of "connector.class" or "type", such as "file"; see also [Plugin.Class]
	Aliases []string // other names, such as Java classes that have the same options
	Doc     string   // one sentence
	// Value is the zero value of the struct: a [SourceConnector], [SinkConnector], [Transform], [Predicate] or
	// [Converter]. A connector may also have these methods:
	//
	//	MaxTasks() int                 // caps "tasks.max"
	//	FlushInterval() time.Duration  // a sink's default for "offset.flush.interval.ms", instead of 1 s
	//	Compression() string           // a source's default for "producer.override.compression.type", instead of none
	//	KeepsHistory() bool            // consumers need the source's topics from the start: create them with unlimited retention
	//	Consumes() bool                // reading changes the source, so a dry run must not call Read
	//	Preview(context.Context, *Task, Output) error // replaces Read in a dry run; must change nothing
	Value any
}

// A Kind is the type of a plugin, named as in Kafka Connect.
type Kind string

// The kinds of plugins.
const (
	KindSource    Kind = "source"
	KindSink      Kind = "sink"
	KindTransform Kind = "transformation"
	KindPredicate Kind = "predicate"
	KindConverter Kind = "converter"
)

// Kind returns the kind of interface that the plugin's Value implements, or "" if it implements none.
func (p Plugin) Kind() Kind {
	switch p.Value.(type) {
	case SourceConnector:
		return KindSource
	case SinkConnector:
		return KindSink
	case Transform:
		return KindTransform
	case Predicate:
		return KindPredicate
	case Converter:
		return KindConverter
	}
	return ""
}

// Class returns the plugin's unique name, such as "file-source", "file-sink" or "MaskField$Value".
func (p Plugin) Class() string {
	if k := p.Kind(); k == KindSource || k == KindSink {
		return p.Name + "-" + string(k)
	}
	return p.Name
}

// An Option describes one configuration option of a plugin, as its struct tags declare it.
type Option struct {
	Name    string   // the key in a connector's config
	Aliases []string // other accepted keys
	// Type is one of Kafka's config types STRING, PASSWORD, BOOLEAN, LONG, DOUBLE and LIST, or DURATION or MAP.
	Type     string
	Default  string   // the default as text, or "" if there is none
	Doc      string   // the description for users
	OneOf    []string // the allowed values; empty allows any value
	Required bool     // the option must be set
	Secret   bool     // the value is hidden in error messages
}

// Has reports whether a config key belongs to the option.
func (o Option) Has(key string) bool { return options.Option(o).Has(key) }

// In returns the option's value in a config, looked up by name and then by alias. An empty value counts as unset.
func (o Option) In(config map[string]string) (string, bool) { return options.Option(o).In(config) }

// optionsOf lists the options of structs, in the order of their fields.
func optionsOf(structs ...any) (all []Option) {
	for _, value := range structs {
		for _, o := range options.Of(value) {
			all = append(all, Option(o))
		}
	}
	return all
}

// Options lists the plugin's own options, in the order of its fields.
func (p Plugin) Options() []Option { return optionsOf(p.Value) }

// Plugins lists the plugins available to a worker.
type Plugins []Plugin

// Find returns the plugin of the given kinds whose name, class or alias matches name, ignoring case. The package of a
// Java class may be omitted. It fails unless exactly one plugin matches.
func (all Plugins) Find(name string, kinds ...Kind) (Plugin, error) {
	var found Plugins
	var known []string
	for _, p := range all {
		if !slices.Contains(kinds, p.Kind()) {
			continue
		}
		known = append(known, p.Class())
		if slices.ContainsFunc(append([]string{p.Name, p.Class()}, p.Aliases...), func(has string) bool {
			return strings.EqualFold(has, name) || strings.EqualFold(has[strings.LastIndexByte(has, '.')+1:], name)
		}) {
			found = append(found, p)
		}
	}
	switch len(found) {
	case 0:
		if i := slices.IndexFunc(all, func(p Plugin) bool { return strings.EqualFold(p.Name, name) }); i >= 0 {
			return Plugin{}, fmt.Errorf("%s is a %s: choose one of %s", all[i].Name, all[i].Kind(), strings.Join(known, ", "))
		}
		return Plugin{}, fmt.Errorf("there is no %q: choose one of %s", name, strings.Join(known, ", "))
	case 1:
		return found[0], nil
	}
	return Plugin{}, fmt.Errorf("%q is ambiguous: choose %s or %s", name, found[0].Class(), found[1].Class())
}

// Complete fills the zero fields of a plugin's struct with their defaults and validates the result. A worker does this
// itself; use Complete when you call a connector's methods directly.
func Complete[T any](value T) (T, error) {
	done, problems := options.Decode(value, nil)
	return done.(T), problems.Err()
}
