// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/registry/internal/policy"
)

// A call is a request together with the registry state that serves it.
type call struct {
	*Request
	policy.Registry
	invalid error // the error of the first invalid parameter; it replaces the response
	facts   []any
}

// An Answer is the result of a request.
type Answer struct {
	Body  []byte // nil: no content
	Facts []any  // attributes for the log line of a change
}

// A text is a response that is sent verbatim, not as JSON.
type text string

// Answer executes the request. After an error, the caller must discard the records that it has added to the registry's
// Change.
func (r *Request) Answer(registry policy.Registry) (Answer, error) {
	c := &call{Request: r, Registry: registry}
	result, err := r.route.answer(c)
	if err = cmp.Or(c.invalid, err); err != nil || result == nil {
		return Answer{}, err
	}
	if t, ok := result.(text); ok {
		return Answer{Body: []byte(t)}, nil
	}
	return Answer{subjects.Encode(result), c.facts}, nil
}

func (c *call) reject(code policy.Code, format string, args ...any) {
	c.invalid = cmp.Or(c.invalid, policy.Errorf(code, format, args...))
}

// scope returns the subject of the path as it is written, or the context if the path has no subject.
func (c *call) scope() subjects.Name { return subjects.ParseName(c.path["{subject}"], c.context) }

// subject returns the subject of the path, with an alias resolved.
func (c *call) subject() subjects.Name { return c.Unalias(c.scope()) }

// place returns the subject and version of the path. Without a version the number is 0.
func (c *call) place() subjects.Place {
	p := subjects.Place{Name: c.subject()}
	switch given := c.path["{version}"]; strings.ToLower(given) {
	case "":
	case "latest", "-1":
		p.Number = policy.Latest
	default:
		n, err := strconv.ParseInt(given, 10, 32)
		if p.Number = int32(n); err != nil || n < 1 {
			c.reject(policy.InvalidVersion, `The version %q is neither "latest" nor a number from 1 to 2^31-1`, given)
		}
	}
	return p
}

func (c *call) flag(name string) bool {
	on, err := strconv.ParseBool(cmp.Or(c.query.Get(name), "false"))
	if err != nil {
		c.reject(http.StatusBadRequest, "The parameter %s=%q is neither true nor false", name, c.query.Get(name))
	}
	return on
}

func (c *call) number(name string) int {
	n, err := strconv.Atoi(cmp.Or(c.query.Get(name), "0"))
	if err != nil {
		c.reject(http.StatusBadRequest, "The parameter %s=%q is not a number", name, c.query.Get(name))
	}
	return n
}

// deletedOnly also reads the spelling that Python's client sends.
func (c *call) deletedOnly() bool { return c.flag("deletedOnly") || c.flag("deleted_only") }

// filter returns the filter that the parameters about deleted versions ask for.
func (c *call) filter() subjects.Filter {
	switch {
	case c.deletedOnly():
		return func(v *subjects.Version) bool { return v.Deleted }
	case c.flag("deleted"):
		return subjects.All
	}
	return subjects.Live
}

func (c *call) decode(into any) {
	err := json.Unmarshal(c.Body, into)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
		c.reject(http.StatusBadRequest, "The field %q of the request must be of type %s, not %s", wrong.Field, wrong.Type.Kind(), wrong.Value)
	} else if err != nil {
		c.reject(http.StatusBadRequest, "The request's body is not a JSON object: %v", err)
	}
}

// page filters and converts items with pick, and returns the page that the parameters offset and limit select.
func page[T, R any](c *call, items iter.Seq[T], pick func(T) (R, bool)) []R {
	offset, limit, found := c.number("offset"), c.number("limit"), []R{}
	for item := range items {
		r, ok := pick(item)
		if !ok {
			continue
		}
		if offset > 0 {
			offset--
		} else if found = append(found, r); len(found) == limit {
			break
		}
	}
	return found
}
