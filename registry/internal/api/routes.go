// SPDX-License-Identifier: Apache-2.0

// Package api maps the requests of the registry's HTTP API to calls of package policy, and the results to responses. It
// does no I/O: the server reads the request and writes the records.
package api

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/registry/internal/policy"
)

type route struct {
	method, pattern string
	answer          func(*call) (any, error)
}

var routes = []route{
	{"GET", "/", constant(struct{}{})},
	{"POST", "/", constant(struct{}{})},

	{"GET", "/subjects", listSubjects},
	{"POST", "/subjects/{subject}", lookup},
	{"DELETE", "/subjects/{subject}", deleteSubject},
	{"GET", "/subjects/{subject}/metadata", whole(byMetadata)},
	{"GET", "/subjects/{subject}/versions", listVersions},
	{"POST", "/subjects/{subject}/versions", register},
	{"GET", "/subjects/{subject}/versions/{version}", whole(byNumber)},
	{"DELETE", "/subjects/{subject}/versions/{version}", deleteVersion},
	{"GET", "/subjects/{subject}/versions/{version}/schema", onlyText(byNumber)},
	{"GET", "/subjects/{subject}/versions/{version}/referencedby", referencedBy},
	{"POST", "/compatibility/subjects/{subject}/versions", checkCompatibility},
	{"POST", "/compatibility/subjects/{subject}/versions/{version}", checkCompatibility},

	{"GET", "/schemas", listSchemas},
	{"GET", "/schemas/types", constant([]string{"JSON", "PROTOBUF", "AVRO"})},
	{"GET", "/schemas/ids/{id}", whole(byID)},
	{"GET", "/schemas/ids/{id}/schema", onlyText(byID)},
	{"GET", "/schemas/ids/{id}/subjects", usesOfID(subjectOf)},
	{"GET", "/schemas/ids/{id}/versions", usesOfID(placeOf)},
	{"GET", "/schemas/guids/{guid}", schemaOfGUID},
	{"GET", "/schemas/guids/{guid}/ids", idsOfGUID},

	{"GET", "/config", getConfig},
	{"PUT", "/config", putConfig},
	{"DELETE", "/config", deleteConfig},
	{"GET", "/config/{subject}", getConfig},
	{"PUT", "/config/{subject}", putConfig},
	{"DELETE", "/config/{subject}", deleteConfig},
	{"GET", "/mode", getMode},
	{"PUT", "/mode", putMode},
	{"DELETE", "/mode", deleteMode},
	{"GET", "/mode/{subject}", getMode},
	{"PUT", "/mode/{subject}", putMode},
	{"DELETE", "/mode/{subject}", deleteMode},
	{"GET", "/contexts", listContexts},
	{"DELETE", "/contexts/{context}", deleteContext},
}

func constant(answer any) func(*call) (any, error) {
	return func(*call) (any, error) { return answer, nil }
}

// A Request is an HTTP request that has matched a route.
type Request struct {
	Body []byte

	route   route
	context string            // the schema context (a namespace) in the path prefix /contexts/{context}
	scoped  bool              // the path has that prefix
	path    map[string]string // the values of the pattern's wildcards
	query   url.Values
}

// Route finds the route of a request. It ignores doubled and trailing slashes. It does not use [http.ServeMux], which
// would respond to such paths with a redirect that registry clients don't follow.
func Route(method string, u *url.URL) (*Request, error) {
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, policy.Errorf(http.StatusBadRequest, "Invalid query: %v", err)
	}
	r := &Request{context: subjects.DefaultContext, query: query}
	parts := segments(u.EscapedPath())
	for i := range parts {
		parts[i], _ = url.PathUnescape(parts[i]) // EscapedPath is well formed
	}
	if len(parts) > 2 && parts[0] == "contexts" {
		r.context, r.scoped, parts = contextName(parts[1]), true, parts[2:]
	}
	var allowed []string
	for _, r.route = range routes {
		if r.path = match(r.route.pattern, parts); r.path == nil {
			continue
		}
		if method == r.route.method || method == http.MethodHead && r.route.method == http.MethodGet {
			return r, nil
		}
		allowed = append(allowed, r.route.method)
	}
	if allowed != nil {
		return nil, policy.Errorf(http.StatusMethodNotAllowed, "This path takes %s, not %s", strings.Join(allowed, ", "), method)
	}
	return nil, policy.Errorf(http.StatusNotFound, "The registry has no path %s", u.EscapedPath())
}

// Pattern returns the method and the pattern of the route.
func (r *Request) Pattern() string { return r.route.method + " " + r.route.pattern }

func segments(path string) []string {
	return strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
}

// match returns the values of a pattern's wildcards, or nil if the path does not match.
func match(pattern string, parts []string) map[string]string {
	wanted := segments(pattern)
	if !slices.EqualFunc(wanted, parts, func(want, got string) bool { return want == got || want[0] == '{' }) {
		return nil
	}
	values := map[string]string{}
	for i, name := range wanted {
		values[name] = parts[i]
	}
	return values
}

// contextName normalizes the name of a context: "c", ".c" and ":.c:" all become ".c".
func contextName(text string) string { return "." + strings.TrimPrefix(strings.Trim(text, ":"), ".") }
