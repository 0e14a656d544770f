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

// ParseName parses ":.context:subject". A text without a context gets the context given by the second argument.
func ParseName(text, within string) Name {
	if !strings.HasPrefix(text, ":.") && !strings.HasPrefix(text, ":*:") {
		return Name{within, text}
	}
	context, subject, _ := strings.Cut(text[1:], ":")
	return Name{context, subject}
}

// String returns the name as the API and the topic spell it.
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
