// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/app/options"
	"github.com/millrace/millrace/internal/app/suggest"
)

// A Connector is a validated connector config. Its secrets were resolved when it was built.
type Connector struct {
	Name   string
	Plugin Plugin
	Source SourceConnector // exactly one of Source and Sink is set
	Sink   SinkConnector
	Tasks  int
	Topic  string   // a source's default topic, for records without one
	Topics []string // a sink's topics, unless it uses "topics.regex"

	settings settings
	source   sourceSettings
	sink     sinkSettings
	stages   []stage
	secrets  []string
}

// A ConfigError lists the mistakes in a connector's config.
type ConfigError struct {
	Connector string
	Problems  []Problem
}

// A Problem is one mistake in a connector's config.
type Problem struct {
	Option string // the option's name, or "" if the mistake concerns several options
	Err    error
}

// Error implements error.
func (e *ConfigError) Error() string {
	problems := make(options.Problems, len(e.Problems))
	for i, p := range e.Problems {
		problems[i] = options.Problem(p)
	}
	return fmt.Sprintf("connector %s: %v", e.Connector, problems.Err())
}

// Build validates the config of a connector, whose "connector.class" names one of the plugins. It resolves references
// to secrets and opens no connection. Its error is a [*ConfigError].
func (all Plugins) Build(name string, config map[string]string) (*Connector, error) {
	b := builder{plugins: all, c: &Connector{Name: name}}
	if len(config) > maxOptions {
		b.problems.Add("", fmt.Errorf("the config has %d options, and the limit is %d", len(config), maxOptions))
	} else if b.config, b.c.secrets, b.problems = options.Resolve(config); len(b.problems) == 0 {
		b.build()
	}
	if len(b.problems) == 0 {
		return b.c, nil
	}
	if len(b.problems) > maxProblems {
		b.problems = append(b.problems[:maxProblems], options.Problem{Err: errors.New("further problems are not listed")})
	}
	problems := make([]Problem, len(b.problems))
	for i, p := range b.problems {
		p.Option, p.Err = shortened(p.Option), options.Hide(p.Err, b.c.secrets)
		if text := p.Err.Error(); len(text) > maxQuoted {
			p.Err = errors.New(shortened(text))
		}
		problems[i] = Problem(p)
	}
	return nil, &ConfigError{shortened(name), problems}
}

// These limits bound the work of validating a config, and the size of the resulting error.
const (
	maxOptions  = 10_000
	maxSteps    = 200 // transforms and predicates
	maxProblems = 50
	maxQuoted   = 2000 // bytes of a name or a message
)

// shortened cuts out the middle of a long text. It keeps the end, where a message often has its cause.
func shortened(text string) string {
	if len(text) <= maxQuoted {
		return text
	}
	return strings.ToValidUTF8(text[:maxQuoted/2]+"..."+text[len(text)-maxQuoted/2:], "")
}

// Of returns the plugin that a connector's config names. If a source and a sink share that name, Of returns the sink
// when the config has "topics" or "topics.regex", and the source otherwise.
func (all Plugins) Of(config map[string]string) (Plugin, error) {
	class, likely := strings.TrimSpace(config["connector.class"]), KindSource
	if config["topics"] != "" || config["topics.regex"] != "" {
		likely = KindSink
	}
	if p, err := all.Find(class, likely); err == nil {
		return p, nil
	}
	return all.Find(class, KindSource, KindSink)
}

// builder builds a Connector from a config.
type builder struct {
	plugins  Plugins
	config   map[string]string
	c        *Connector
	known    []Option // the options that the config may have, under their full names
	problems options.Problems
}

func (b *builder) build() {
	c := b.c
	b.problems.Add("name", checkName(c.Name))
	var err error
	if c.Plugin, err = b.plugins.Of(b.config); err != nil {
		b.problems.Add("connector.class", err)
		return
	}
	c.settings = b.decode("", settings{}).(settings)
	c.settings.check(&b.problems)
	value := b.decode("", c.Plugin.Value)
	c.Tasks = c.settings.MaxTasks
	if limited, ok := value.(interface{ MaxTasks() int }); ok && len(b.problems) == 0 {
		c.Tasks = max(min(c.Tasks, limited.MaxTasks()), 1)
	}
	if c.Plugin.Kind() == KindSource {
		c.Source, c.source = value.(SourceConnector), b.decode("", sourceSettings{}).(sourceSettings)
		c.Topic = c.source.Topic
		if compressed, ok := value.(interface{ Compression() string }); ok && c.source.Compression == "" {
			c.source.Compression = compressed.Compression()
		}
		if whole, ok := value.(interface{ KeepsHistory() bool }); ok {
			c.source.keepsHistory = whole.KeepsHistory()
		}
	} else {
		c.Sink, c.sink = value.(SinkConnector), b.decode("", sinkSettings{}).(sinkSettings)
		c.sink.check(c.settings.DeadLetters, &b.problems)
		c.Topics = c.sink.Topics
		if slow, ok := value.(interface{ FlushInterval() time.Duration }); ok && c.sink.FlushEvery == 0 {
			c.sink.FlushEvery = slow.FlushInterval()
		}
		c.sink.FlushEvery = cmp.Or(c.sink.FlushEvery, time.Second)
	}
	b.stages()
	b.rejectUnknown()
}

// decode returns a copy of the struct value, filled from the options that have the given prefix.
func (b *builder) decode(prefix string, value any) any {
	config := options.Below(b.config, prefix)
	for _, o := range options.Of(value) {
		for key, text := range config {
			if o.Secret && o.Has(key) {
				b.c.secrets = append(b.c.secrets, text)
			}
		}
		for _, name := range append([]string{o.Name}, o.Aliases...) {
			b.known = append(b.known, Option{Name: prefix + name, Type: o.Type})
		}
	}
	value, problems := options.Decode(value, config)
	for _, p := range problems {
		b.problems.Add(strings.TrimSuffix(prefix+p.Option, "."), p.Err)
	}
	return value
}

// rejectUnknown reports unknown options. A mistyped option would otherwise silently keep its default.
func (b *builder) rejectUnknown() {
	names := make([]string, len(b.known))
	for i, o := range b.known {
		names[i] = o.Name
	}
	for _, key := range slices.Sorted(maps.Keys(b.config)) {
		if len(b.problems) > maxProblems {
			return
		}
		if b.config[key] == "" || slices.ContainsFunc(b.known, func(o Option) bool { return o.Has(key) }) {
			continue
		}
		hint := ""
		if near := suggest.Of(key, names); near != "" {
			hint = ": did you mean " + near + "?"
		}
		b.problems.Add(key, fmt.Errorf("%s has no such option%s", b.c.Plugin.Class(), hint))
	}
}

// maxNameBytes leaves space for the affixes that group ids and transactional ids add to a connector's name.
const maxNameBytes = 200

func checkName(name string) error {
	switch {
	case name == "":
		return errors.New("it is required")
	case len(name) > maxNameBytes:
		return fmt.Errorf("it is longer than %d bytes", maxNameBytes)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) || strings.TrimSpace(name) != name:
		return fmt.Errorf("%q has control characters, or leading or trailing spaces", name)
	}
	return nil
}
