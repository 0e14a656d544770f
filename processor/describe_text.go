// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/plan"
)

// Format returns the description as "text", "mermaid", "dot" or "json".
func (d *Description) Format(format string) (string, error) {
	switch format {
	case "text":
		return d.String(), nil
	case "mermaid":
		return d.Mermaid(), nil
	case "dot":
		return d.DOT(), nil
	case "json":
		return d.JSON(), nil
	}
	return "", fmt.Errorf("format %q: want one of %s", format, strings.Join(plan.Formats[:], ", "))
}

// String returns the description in the format of Kafka Streams' TopologyDescription, so that existing visualizers can
// read it.
func (d *Description) String() string {
	var b strings.Builder
	b.WriteString("Topologies:\n")
	for i, s := range d.SubTopologies {
		fmt.Fprintf(&b, "   Sub-topology: %d", i)
		if s.Global {
			b.WriteString(" for global store (will not generate tasks)")
		}
		b.WriteByte('\n')
		for _, n := range s.Nodes {
			n.text(&b)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func (n NodeDescription) text(b *strings.Builder) {
	switch n.Kind {
	case "source":
		topics := "[" + n.Topic + "]"
		if n.Pattern != "" {
			topics = n.Pattern
		}
		fmt.Fprintf(b, "    Source: %s (topics: %s)\n", n.Name, topics)
	case "sink":
		topic := n.Topic
		if topic == "" {
			topic = "chosen by record"
		}
		fmt.Fprintf(b, "    Sink: %s (topic: %s)\n", n.Name, topic)
	default:
		fmt.Fprintf(b, "    Processor: %s (stores: [%s])\n", n.Name, strings.Join(n.Stores, ", "))
	}
	if n.Kind != "sink" {
		fmt.Fprintf(b, "      --> %s\n", orNone(n.To))
	}
	if n.Kind != "source" {
		fmt.Fprintf(b, "      <-- %s\n", orNone(n.From))
	}
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// JSON returns the description as an indented JSON object.
func (d *Description) JSON() string {
	b, err := json.MarshalIndent(d, "", "  ")
	if err != nil { // unreachable: it holds only strings, numbers and collections of them
		panic(err)
	}
	return string(b) + "\n"
}
