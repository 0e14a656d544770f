// SPDX-License-Identifier: Apache-2.0

// Package pipeline implements the commands that run connectors without a Go program or a REST worker: "millrace
// connect" run, test, source, sink and plugins.
//
// A file (load.go) or a command line (one_liner.go) describes a pipeline. It becomes one or two connectors
// (pipeline.go) on a worker in this process (run.go). Tests and dry runs apply the same transforms without a worker.
//
// docs/guide/pipelines.md is the manual.
package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect"
)

// A pipeline takes records from a source to a sink. On the way, a mapping filters and rewrites them with CEL
// expressions.
type pipeline struct {
	name         string
	source, sink end
	mapping      config // options of the plugin Mapping
	tests        []test

	plugins connect.Plugins
	where   map[string]string // where each part is in the file, by a name such as "source.path"
}

// A config maps option names to values.
type config = map[string]string

// An end is the source or the sink of a pipeline. It is a connector if it has a plugin, and otherwise a topic.
type end struct {
	plugin  connect.Plugin
	options config
}

func (e end) isTopic() bool { return e.plugin.Value == nil }

// option returns the value of a plugin option, which may be set under an alias, and whether the plugin has the option.
func (e end) option(name string) (text string, exists bool) {
	for _, o := range e.plugin.Options() {
		if o.Name == name {
			text, _ = o.In(e.options)
			return text, true
		}
	}
	return "", false
}

// namesTopics reports whether a source connector chooses topics itself, one for each database table.
func (e end) namesTopics() bool {
	_, exists := e.option("topic.prefix")
	return exists
}

// connectors returns the configs of the pipeline's connectors, by name. The connectors depend on the two ends:
//
//	connector to connector   a source connector that applies the mapping, and a sink connector, with a topic between
//	connector to topic       a source connector that applies the mapping
//	topic to connector       a sink connector that applies the mapping
//	topic to topic           a topicSource (topic_source.go) that applies the mapping
func (p *pipeline) connectors() map[string]config {
	source, sink := maps.Clone(p.source.options), maps.Clone(p.sink.options)
	switch {
	case !p.source.isTopic() && !p.sink.isTopic():
		source["topic"] = p.firstTopic()
		if named := topicsOf(sink) != ""; !named && p.source.namesTopics() {
			sink["topics.regex"] = p.topicsBetween()
		} else if !named {
			sink["topics"] = p.firstTopic()
		}
		guard := transform("guard", guardPlugin, config{"regex": p.topicsBetween()})
		return map[string]config{
			p.name + "-source": chain(classOf(p.source.plugin), source, p.mappingStage(), guard),
			p.name + "-sink":   chain(classOf(p.sink.plugin), sink),
		}
	case !p.source.isTopic():
		return map[string]config{p.name: chain(classOf(p.source.plugin), source, p.middle(), sink)}
	case !p.sink.isTopic():
		return map[string]config{p.name: chain(classOf(p.sink.plugin), source, p.middle(), sink)}
	}
	maps.DeleteFunc(source, func(key, _ string) bool { return isOfReader(key) })
	guard := transform("guard", guardPlugin, config{"regex": topicsOf(p.source.options), "refuse": "true"})
	return map[string]config{p.name: chain(config{"connector.class": topicSourceClass}, source, p.middle(), sink, guard)}
}

func classOf(p connect.Plugin) config { return config{"connector.class": p.Class()} }

// firstTopic returns the default topic of the source connector. It receives the records that name no topic.
func (p *pipeline) firstTopic() string {
	if p.sink.isTopic() {
		return cmp.Or(p.source.options["topic"], p.source.options["kafka.topic"], p.sink.options["topic"])
	}
	return cmp.Or(p.source.options["topic"], p.source.options["kafka.topic"], p.name)
}

// topicsBetween returns a regular expression for the topics between two connectors.
func (p *pipeline) topicsBetween() string {
	if named := topicsOf(p.sink.options); named != "" {
		return named
	}
	if prefix, exists := p.source.option("topic.prefix"); exists {
		return quote(prefix) + `\..+`
	}
	return quote(p.firstTopic())
}

// topicsOf returns a regular expression for the topics that a config reads.
func topicsOf(c config) string {
	names := list(c["topics"])
	for i, name := range names {
		names[i] = quote(name)
	}
	return cmp.Or(c["topics.regex"], strings.Join(names, "|"))
}

// quote returns a regular expression for a topic name. A name with an ${env:...} or ${file:...} reference stays
// unquoted, for the worker to resolve.
func quote(name string) string {
	if reference.MatchString(name) {
		return name
	}
	return regexp.QuoteMeta(name)
}

func list(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
}

func (p *pipeline) mappingStage() config {
	if len(p.mapping) == 0 {
		return nil
	}
	return transform("mapping", "Mapping", p.mapping)
}

// middle returns the transforms between the source's and the sink's: the mapping and, if needed, a change of topic.
func (p *pipeline) middle() config {
	to := p.sink.options["topic"]
	if !p.sink.isTopic() || to == "" || p.mapping["topic"] != "" || !p.source.isTopic() && !p.source.namesTopics() {
		return p.mappingStage()
	}
	return chain(p.mappingStage(), transform("sink-topic", routePlugin, config{"to": to}))
}

// transform returns the options of one transform.
func transform(name, plugin string, options config) config {
	c := config{"transforms": name, "transforms." + name + ".type": plugin}
	for key, text := range options {
		c["transforms."+name+"."+key] = text
	}
	return c
}

// chain merges configs, and concatenates their lists of transforms and predicates.
func chain(parts ...config) config {
	all := config{}
	for _, part := range parts {
		for key, text := range part {
			if isList := key == "transforms" || key == "predicates"; isList && all[key] != "" {
				text = all[key] + "," + text
			}
			all[key] = text
		}
	}
	return all
}

// only returns the options that have one of the names, or are nested below one of them.
func only(c config, names ...string) config {
	c = maps.Clone(c)
	maps.DeleteFunc(c, func(key, _ string) bool { return !isBelow(key, names...) })
	return c
}

func isBelow(key string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(key+".", name+".") })
}

// steps returns one function that applies all transforms and the mapping to a record. It involves no connectors or
// converters.
func (p *pipeline) steps(ctx context.Context) (connect.Step, error) {
	var steps []connect.Step
	for _, part := range []config{p.source.options, p.middle(), p.sink.options} {
		c, err := p.build(chain(config{"connector.class": topicSourceClass}, only(part, "transforms", "predicates")))
		if err != nil {
			return nil, err
		}
		step, err := c.Steps(ctx)
		if err != nil {
			return nil, err
		}
		steps = append(steps, step)
	}
	return func(r *connect.Record) (keep bool, err error) {
		for _, step := range steps {
			if keep, err = step(r); !keep || err != nil {
				break
			}
		}
		return keep, err
	}, nil
}

// build validates a config and builds its connector. The error has one line per problem, with its location in the file.
func (p *pipeline) build(c config) (*connect.Connector, error) {
	built, err := p.with(topicSource{}).Build(p.name, c)
	wrong, ok := errors.AsType[*connect.ConfigError](err)
	if !ok {
		return built, err
	}
	ends := []string{"source", "sink"}
	if !p.sink.isTopic() && c["connector.class"] == p.sink.plugin.Class() {
		slices.Reverse(ends)
	}
	var all []error
	for _, problem := range wrong.Problems {
		text := strings.TrimPrefix(problem.Option+": "+problem.Err.Error(), ": ")
		option, _, _ := strings.Cut(text, ":") // an error from Check begins with the option's name
		place := cmp.Or(p.where[ends[0]+"."+option], p.where[ends[1]+"."+option], p.where[ends[0]])
		if rest, ok := strings.CutPrefix(text, "transforms.mapping: "); ok && len(p.mapping) > 0 {
			part, _, _ := strings.Cut(rest, ":")
			place, text = p.where["mapping."+part], rest
		}
		all = append(all, fmt.Errorf("%s%s", place, text))
	}
	return nil, errors.Join(all...)
}

// check returns all errors in the pipeline's options.
func (p *pipeline) check() error {
	var errs []error
	for _, c := range p.configs() {
		_, err := p.build(c)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// configs returns the connectors' configs. A topicSource has a second config, which lists the topics that it reads.
func (p *pipeline) configs() (all []config) {
	connectors := p.connectors()
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(connectors))) { // the source first
		all = append(all, connectors[name])
	}
	if p.source.isTopic() && p.sink.isTopic() {
		all = append(all, p.readerConfig())
	}
	return all
}

var reference = regexp.MustCompile(`\$\{(env|file):`)

// checkWithoutSecrets is like the method check, for a machine that lacks the pipeline's secrets. It skips connectors
// that refer to a secret.
func (p *pipeline) checkWithoutSecrets() error {
	var errs []error
	for _, c := range p.configs() {
		if !slices.ContainsFunc(slices.Collect(maps.Values(c)), reference.MatchString) {
			_, err := p.build(c)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
