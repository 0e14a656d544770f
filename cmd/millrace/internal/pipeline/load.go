// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace/millrace/cmd/millrace/internal/mapping"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// A loader builds a pipeline from a YAML document.
type loader struct {
	document
	p    *pipeline
	keys map[string]*yaml.Node // key node of each option, by a name such as "source.path"
}

// load reads a pipeline file. Connector options are validated later, by pipeline.check.
func load(path string, plugins connect.Plugins) (*pipeline, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // it is only read
	return read(path, f, plugins)
}

func read(path string, r io.Reader, plugins connect.Plugins) (*pipeline, error) {
	p := &pipeline{plugins: plugins, where: map[string]string{}}
	l := &loader{document: document{path: path}, p: p, keys: map[string]*yaml.Node{}}
	root, err := l.parse(r)
	if err != nil {
		return nil, err
	}
	top := l.fields(root, "a pipeline", "name", "source", "mapping", "sink", "tests")
	for _, key := range []string{"name", "source", "sink"} {
		if len(l.errs) == 0 && isNull(top[key]) {
			l.fail(root, "%s is missing: a pipeline has a name, a source and a sink", key)
		}
	}
	if len(l.errs) > 0 {
		return nil, errors.Join(l.errs...)
	}
	p.name = l.text(top["name"], "name")
	if err := topicdef.CheckName(p.name); err != nil {
		l.fail(top["name"], "name: it must be valid as a topic name: %v", err)
	}
	p.source, p.sink = l.end(top["source"], connect.KindSource), l.end(top["sink"], connect.KindSink)
	p.mapping = l.mapping(top["mapping"])
	for _, n := range l.items(top["tests"], "tests") {
		p.tests = append(p.tests, l.test(n))
	}
	if prefix, exists := p.source.option("topic.prefix"); exists && prefix == "" {
		p.source.options["topic.prefix"] = p.name
	}
	if len(l.errs) == 0 {
		l.checkTopics(top["source"], top["sink"])
		l.checkClashes()
	}
	return p, errors.Join(l.errs...)
}

func (l *loader) end(n *yaml.Node, kind connect.Kind) end {
	side := string(kind)
	e := end{options: config{}}
	l.p.where[side] = l.at(n.Line) + side + ": "
	l.options(e.options, side, "", n)
	name := e.options["type"]
	delete(e.options, "type")
	for _, key := range []string{"name", "connector.class"} {
		if _, given := e.options[key]; given {
			l.fail(l.keys[side+"."+key], "%s: a pipeline has its name at the top, and names a connector by type", key)
		}
	}
	var err error
	if name == "" || name == "topic" {
		l.checkTopicEnd(e.options, kind)
	} else if e.plugin, err = l.p.plugins.Find(name, kind); err != nil {
		l.fail(l.keys[side+".type"], "type: %v", err)
	}
	return e
}

// options adds the scalars below a node. Nested keys are joined by dots, and the items of a list by commas.
func (l *loader) options(c config, side, prefix string, n *yaml.Node) {
	for key, value := range l.pairs(n, side) {
		name := prefix + key.Value
		if _, twice := c[name]; twice {
			l.fail(key, "%s is given twice", name)
		}
		l.keys[side+"."+name], l.p.where[side+"."+name] = key, l.at(key.Line)
		var texts []string
		switch value.Kind {
		case yaml.MappingNode:
			l.options(c, side, name+".", value)
			if name != "transforms" && name != "predicates" {
				continue
			}
			for inner := range l.pairs(value, name) {
				texts = append(texts, inner.Value)
			}
		case yaml.SequenceNode:
			for _, item := range value.Content {
				texts = append(texts, l.text(item, "an item of "+name))
			}
		default:
			texts = []string{l.text(value, name)}
		}
		c[name] = strings.Join(texts, ",")
	}
}

// checkTopicEnd validates the options of a pipeline's source or sink that is a topic, not a connector. A source topic
// is read as a sink connector would read it, so it accepts the options common to all sink connectors. Likewise, a sink
// topic accepts the options common to all source connectors.
func (l *loader) checkTopicEnd(c config, kind connect.Kind) {
	common := connect.KindSource
	if kind == connect.KindSource {
		common = connect.KindSink
	}
	known := []string{"type", "topic"}
	for _, o := range connect.CommonOptions(common) {
		known = append(known, o.Name)
	}
	for _, key := range slices.Sorted(maps.Keys(c)) {
		if !slices.Contains(known, key) && !isBelow(key, "transforms", "predicates", "key.converter", "value.converter", "topic.creation.default") {
			l.fail(l.keys[string(kind)+"."+key], "%s: a topic has no such option: %s", key, didYouMean(key, known, "a connector needs a type"))
		}
	}
	if one, given := c["topic"]; given && kind == connect.KindSource {
		c["topics"], l.p.where["source.topics"] = strings.Trim(one+","+c["topics"], ","), l.p.where["source.topic"]
		delete(c, "topic")
	}
}

// checkTopics checks that records can reach the sink, and that the pipeline does not read its own output.
func (l *loader) checkTopics(source, sink *yaml.Node) {
	p := l.p
	read := topicsOf(p.source.options)
	if !p.source.isTopic() && !p.sink.isTopic() {
		read = p.topicsBetween()
	}
	isRead := func(topic string) bool {
		topics, err := wholeMatch(read) // pipeline.check reports an invalid expression
		return err == nil && topic != "" && topics.MatchString(topic)
	}
	switch to := p.sink.options["topic"]; {
	case p.source.isTopic() && read == "":
		l.fail(source, "source: it needs a type, or a topic")
	case p.sink.isTopic() && to == "" && p.mapping["topic"] == "" && !p.source.namesTopics():
		l.fail(sink, "sink: it needs a type, or a topic")
	case p.sink.isTopic() && isRead(to):
		l.fail(sink, "sink: the pipeline would read what it writes to %s", to)
	case !p.sink.isTopic() && !p.source.isTopic() && p.mapping["topic"] != "" && topicsOf(p.sink.options) == "":
		l.fail(sink, "sink: the mapping chooses topics, so the sink needs topics or topics.regex")
	case isRead(p.source.options[deadLetters]):
		l.fail(l.keys["source."+deadLetters], "the pipeline would read its own dead letters")
	case isRead(p.sink.options[deadLetters]):
		l.fail(l.keys["sink."+deadLetters], "the pipeline would read its own dead letters")
	}
}

// checkClashes rejects options and transform names that would overwrite each other when the options of the source and
// the sink are merged.
func (l *loader) checkClashes() {
	p, taken := l.p, []string{"mapping", "guard", "sink-topic"}
	for _, side := range []struct {
		name string
		end
	}{{"source", p.source}, {"sink", p.sink}} {
		for _, name := range list(side.options["transforms"]) {
			if slices.Contains(taken, name) {
				l.fail(l.keys[side.name+".transforms"], "transforms: the name %s is taken", name)
			}
			taken = append(taken, name)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(p.sink.options)) {
		_, both := p.source.options[key]
		oneConnector, apart := p.source.isTopic() || p.sink.isTopic(), p.source.isTopic() && p.sink.isTopic() && isOfReader(key)
		if both && oneConnector && !apart && key != "transforms" && key != "predicates" {
			l.fail(l.keys["sink."+key], "%s: the source has it too, and one connector serves both", key)
		}
	}
}

func (l *loader) mapping(n *yaml.Node) config {
	c, parts := config{}, []string{"filter", "value", "key", "headers", "topic"}
	given := l.fields(n, "mapping", parts...)
	for _, part := range parts {
		if n := given[part]; n != nil {
			c[part], l.p.where["mapping."+part] = l.expression(n, part), l.at(n.Line)
		}
	}
	return c
}

// expression returns the CEL text of a node. A scalar is returned as it is. A map or list of expressions becomes a CEL
// literal.
func (l *loader) expression(n *yaml.Node, what string) string {
	var parts []string
	switch {
	case n.Kind == yaml.MappingNode:
		for key, value := range l.pairs(n, what) {
			parts = append(parts, string(jsondoc.String(key.Value))+": "+l.expression(value, what+"."+key.Value)+"\n") // the newline ends a trailing CEL comment
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case n.Kind == yaml.SequenceNode:
		for _, item := range n.Content {
			parts = append(parts, l.expression(item, what)+"\n")
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case strings.TrimSpace(n.Value) == "":
		l.fail(n, `%s: the expression is empty; an empty string is '""'`, what)
	case isNull(n):
		return "null"
	default:
		l.checkExpression(n, what)
	}
	return n.Value
}

func (l *loader) checkExpression(n *yaml.Node, what string) {
	err := mapping.Check(n.Value)
	if err == nil {
		return
	}
	at := *n
	if wrong, ok := errors.AsType[*mapping.SyntaxError](err); ok && n.Style == yaml.LiteralStyle {
		at.Line += wrong.Line
	}
	l.fail(&at, "%s: %v", what, err)
}
