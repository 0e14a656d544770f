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
	invalid error // the error for the first invalid parameter, returned instead of the result
	facts   []any
}

// An Answer is the result of a request.
type Answer struct {
	Body  []byte // nil if the response has no content
	Facts []any  // log attributes that describe the change, if the request made one
}

// A text is a response that is sent verbatim, not as JSON.
type text string

// Answer executes the request. A request that changes the registry adds records to registry.Change, for the caller to
// write to the topic. After an error, the caller must discard those records.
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

// scope returns the subject in the request's path, without resolving an alias. If the path has no subject, scope
// returns the request's context, which is a namespace of subjects.
func (c *call) scope() subjects.Name { return subjects.ParseName(c.path["{subject}"], c.context) }

// subject returns the subject in the request's path. If that is an alias, subject returns the subject that it stands
// for.
func (c *call) subject() subjects.Name { return c.Unalias(c.scope()) }

// place returns the subject and version in the request's path. If the path has no version, the Number is 0.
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

// deletedOnly reads the parameter "deletedOnly", which Python's client spells "deleted_only".
func (c *call) deletedOnly() bool { return c.flag("deletedOnly") || c.flag("deleted_only") }

// filter returns the filter for versions that the parameters "deleted" and "deletedOnly" select.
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

// page returns the page of items that the query parameters "offset" and "limit" select. The function pick converts each
// item, and returns false to leave it out.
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
