// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"strconv"
	"strings"
)

// Formats are the formats in which a topology can be described.
var Formats = [...]string{"text", "mermaid", "dot", "json"}

// Label returns a name without spaces that is unique in the graph.
func (n *Node) Label() string {
	s := strings.ReplaceAll(n.Op, " ", "-") + "-" + strconv.Itoa(n.number)
	if n.Name != "" {
		s += "-" + n.Name
	}
	return Qualified(n.Topology, s)
}

// MermaidText escapes the characters that Mermaid or HTML would read as markup.
func MermaidText(s string) string { return mermaidEntities.Replace(s) }

var mermaidEntities = strings.NewReplacer(`"`, "#quot;", "#", "#35;", "<", "#lt;", ">", "#gt;", "&", "#amp;")
