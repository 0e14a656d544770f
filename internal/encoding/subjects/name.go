// SPDX-License-Identifier: Apache-2.0

package subjects

import "strings"

// Special contexts.
const (
	DefaultContext = "."
	GlobalContext  = ".__GLOBAL" // has no subjects; all contexts inherit its config and mode
	AnyContext     = "*"         // in searches
)

// A Name is a subject in its context. Without a Subject it names the context itself.
type Name struct{ Context, Subject string }

// ParseName parses ":.context:subject". If the text has no context, the second argument is the context.
func ParseName(text, within string) Name {
	if !strings.HasPrefix(text, ":.") && !strings.HasPrefix(text, ":*:") {
		return Name{within, text}
	}
	context, subject, _ := strings.Cut(text[1:], ":")
	return Name{context, subject}
}

// String returns the name as it is written in the registry's API and in its topic.
func (n Name) String() string {
	if n.Context == DefaultContext {
		return n.Subject
	}
	return ":" + n.Context + ":" + n.Subject
}

// A Place identifies a version of a subject.
type Place struct {
	Name
	Number int32
}
