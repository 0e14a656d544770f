// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/suggest"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// The limits on a pipeline's YAML file. A YAML alias counts with the size of the node that it refers to.
const (
	maxFileBytes = 16 << 20
	maxNodes     = 1 << 20
	maxDepth     = 100
)

// A document is a YAML file, and the mistakes that were found in it so far.
type document struct {
	path  string
	lines []string
	nodes int
	bytes int
	errs  []error
}

// parse returns the root, with aliases replaced by their nodes.
func (d *document) parse(r io.Reader) (*yaml.Node, error) {
	text, err := io.ReadAll(io.LimitReader(cli.Text(r), maxFileBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", d.path, err)
	case len(text) > maxFileBytes:
		return nil, fmt.Errorf("%s: it is larger than 16 MiB", d.path)
	}
	d.lines = strings.Split(string(text), "\n")
	var root, second yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if err := decoder.Decode(&root); errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: it is empty: a pipeline has a name, a source and a sink", d.path)
	} else if err != nil {
		return nil, d.syntaxError(err)
	}
	if err := decoder.Decode(&second); err == nil && !isNull(second.Content[0]) {
		d.fail(&second, "a file holds one pipeline, but a second document begins here")
	} else if err != nil && !errors.Is(err, io.EOF) {
		return nil, d.syntaxError(err)
	}
	d.inspect(&root, 0)
	return root.Content[0], errors.Join(d.errs...)
}

func (d *document) syntaxError(err error) error {
	cause := strings.TrimPrefix(err.Error(), "yaml: ")
	if strings.Contains(cause, "mapping values are not allowed") || strings.Contains(cause, "did not find expected") {
		cause += ` (check the indentation; an expression that has ": " or begins with a quote needs single quotes around it)`
	}
	if rest, ok := strings.CutPrefix(cause, "line "); ok {
		return fmt.Errorf("%s:%s", d.path, rest)
	}
	return fmt.Errorf("%s: %s", d.path, cause)
}

// inspect replaces aliases, and rejects input that YAML would silently misread. It reports whether the document is
// within the limits.
func (d *document) inspect(n *yaml.Node, depth int) bool {
	if d.nodes, d.bytes = d.nodes+1, d.bytes+len(n.Value); d.nodes > maxNodes || d.bytes > maxFileBytes || depth > maxDepth {
		d.fail(n, "it nests deeper than %d levels, or is too large with its aliases", maxDepth)
		return false
	}
	if d.isNegated(n) {
		d.fail(n, "YAML takes ! for a tag: put the expression in single quotes")
	}
	seen := map[string]bool{}
	for i, child := range n.Content {
		if child.Kind == yaml.AliasNode {
			child, n.Content[i] = child.Alias, child.Alias
		}
		if isKey := n.Kind == yaml.MappingNode && i%2 == 0; isKey && (child.Kind != yaml.ScalarNode || child.Tag == "!!merge") {
			d.fail(child, "a key must be a plain name")
		} else if isKey && seen[child.Value] {
			d.fail(child, "%s is given twice", child.Value)
		} else if isKey {
			seen[child.Value] = true
		}
		if !d.inspect(child, depth+1) {
			return false
		}
	}
	return true
}

// isNegated reports whether a scalar begins with a single "!". The user means a negation, but the YAML parser reads the
// "!" of "! x" as a tag and silently drops it.
func (d *document) isNegated(n *yaml.Node) bool {
	if n.Kind != yaml.ScalarNode || n.Line < 1 || n.Line > len(d.lines) {
		return false
	}
	column := 0
	for i := range d.lines[n.Line-1] {
		if column++; column == n.Column {
			rest := d.lines[n.Line-1][i:]
			return rest[0] == '!' && !strings.HasPrefix(rest, "!!")
		}
	}
	return false
}

// at returns the "path:line: " prefix of a message.
func (d *document) at(line int) string { return fmt.Sprintf("%s:%d: ", d.path, line) }

// maxErrors keeps the errors on one screen, even for a file that is not a pipeline.
const maxErrors = 20

func (d *document) fail(n *yaml.Node, format string, args ...any) {
	if len(d.errs) < maxErrors {
		d.errs = append(d.errs, errors.New(d.at(n.Line)+fmt.Sprintf(format, args...)))
	}
}

func isNull(n *yaml.Node) bool { return n == nil || n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// pairs returns the keys and values of a map. A null has none.
func (d *document) pairs(n *yaml.Node, what string) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) {
		if isNull(n) {
			return
		}
		if n.Kind != yaml.MappingNode {
			d.fail(n, "%s must be keys with values, as in \"key: value\"", what)
			return
		}
		for pair := range slices.Chunk(n.Content, 2) {
			if !yield(pair[0], pair[1]) {
				return
			}
		}
	}
}

// fields returns the values of a map by key. A key that is not in known is a mistake.
func (d *document) fields(n *yaml.Node, what string, known ...string) map[string]*yaml.Node {
	all := map[string]*yaml.Node{}
	for key, value := range d.pairs(n, what) {
		if all[key.Value] = value; !slices.Contains(known, key.Value) {
			d.fail(key, "%s has no key %q: %s", what, key.Value, didYouMean(key.Value, known, "its keys are "+strings.Join(known, ", ")))
		}
	}
	return all
}

func didYouMean(word string, known []string, otherwise string) string {
	if near := suggest.Of(word, known); near != "" {
		return "did you mean " + near + "?"
	}
	return otherwise
}

// items returns the items of a list. A null has none.
func (d *document) items(n *yaml.Node, what string) []*yaml.Node {
	if isNull(n) {
		return nil
	}
	if n.Kind != yaml.SequenceNode {
		d.fail(n, "%s must be a list, with \"- \" before each item", what)
		return nil
	}
	return n.Content
}

// text returns a scalar as it is written. A null is "".
func (d *document) text(n *yaml.Node, what string) string {
	if isNull(n) {
		return ""
	}
	if n.Kind != yaml.ScalarNode {
		d.fail(n, "%s must be a single value", what)
	}
	return n.Value
}

// data returns a node as the key or value of a record.
func (d *document) data(n *yaml.Node) []byte {
	if n == nil || n.Tag != "!!binary" {
		return d.json(n).Data()
	}
	data, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(n.Value), ""))
	if err != nil {
		d.fail(n, "it is not base64")
	}
	return data
}

// json converts a node to JSON, and keeps the digits of numbers. A scalar that is a number in YAML but not in JSON,
// such as 007, becomes a string.
func (d *document) json(n *yaml.Node) jsondoc.Value {
	switch {
	case isNull(n):
		return nil
	case n.Kind == yaml.MappingNode:
		var o jsondoc.Object
		for key, value := range d.pairs(n, "") {
			o = append(o, jsondoc.Field{Name: []byte(key.Value), Value: d.json(value)})
		}
		return o.Value()
	case n.Kind == yaml.SequenceNode:
		elements := make([]jsondoc.Value, len(n.Content))
		for i, item := range n.Content {
			elements[i] = d.json(item)
		}
		return jsondoc.Array(elements)
	case n.Tag == "!!bool":
		return jsondoc.Of([]byte(strings.ToLower(n.Value)))
	case n.Style == 0:
		return jsondoc.Of([]byte(n.Value))
	}
	return jsondoc.String(n.Value)
}
