// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect/internal/options"
)

// A Plugin makes a connector, transform, predicate or converter known by name.
//
// Its options are the exported fields of a struct, or of structs embedded in it:
//
//	type Source struct {
//		URL      string        `connect:"url,required" doc:"The address to ask."`
//		Password string        `connect:"password,secret" alias:"connection.password" doc:"..."`
//		Every    time.Duration `connect:"poll.interval.ms" default:"1s" doc:"..."`
//		Format   string        `connect:"format" default:"lines" oneof:"lines,csv" doc:"..."`
//	}
//
// A field is a string, a bool, a number, a time.Duration (milliseconds, or with a unit), a []string (separated by
// commas), or a map[string]string (all options that begin with its name and a dot). A field that is zero gets its
// default, also where the struct is written in Go. If the struct has a method Check() error, it is called then: it
// must not block, and its error names the option.
type Plugin struct {
	Name    string   // for "connector.class" or "type": "file"; a source and a sink are also "file-source" and "file-sink"
	Aliases []string // other names, such as Java classes that have the same options
	Doc     string   // one sentence
	// Value is the zero value of the struct: a [SourceConnector], [SinkConnector], [Transform], [Predicate] or
	// [Converter]. A connector may have these methods too:
	//
	//	MaxTasks() int                 // lowers "tasks.max"
	//	FlushInterval() time.Duration  // a sink's default of "offset.flush.interval.ms", in place of 1 s
	//	Compression() string           // a source's default of "producer.override.compression.type", in place of none
	//	KeepsHistory() bool            // readers need a source's topics from their start, so they are created without retention
	//	Consumes() bool                // reading changes the source, so a dry run must not
	//	Preview(context.Context, *Task, Output) error // a dry run calls it in place of Read; it changes nothing
	Value any
}

// A Kind is what a plugin is for, in the words of Kafka Connect.
type Kind string

// The kinds of plugins.
const (
	KindSource    Kind = "source"
	KindSink      Kind = "sink"
	KindTransform Kind = "transformation"
	KindPredicate Kind = "predicate"
	KindConverter Kind = "converter"
)

// Kind returns what the plugin's value implements, or "".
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

// Class returns the name that tells the plugin from all others: "file-source", "MaskField$Value".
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

// Plugins are those that a worker knows.
type Plugins []Plugin

// Find returns the one plugin of these kinds that has a name, class or alias. The package of a Java class may be left
// out, and case does not matter.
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

// Complete returns a plugin's struct with the defaults of its zero fields, or all that is wrong with it. A worker does
// this before each call. It is for those who call a connector's methods themselves.
func Complete[T any](value T) (T, error) {
	done, problems := options.Decode(value, nil)
	return done.(T), problems.Err()
}
