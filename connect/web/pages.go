// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// nextPage takes a page's address and response, and returns the link to the following page. After the last page it
// returns the zero link.
func (p *poller) nextPage(address *url.URL, header http.Header, body []byte) (link, error) {
	target := nextOf(header.Values("Link"))
	if p.NextField != "" {
		target = string(p.fields.text(body, p.NextField))
	}
	if target == "" || target == "false" {
		return link{}, nil
	}
	next := resolve(address, target)
	if p.NextParameter != "" {
		next = withParameter(address, p.NextParameter, target)
	}
	switch {
	case next == nil:
		return link{}, errors.New("the next page is not a URL with the same scheme and host, so it is not requested: if next.field is a token, set next.parameter")
	case p.asked[pageID(next)]: // some servers repeat the token on the last page
		return link{}, nil
	}
	return store(next, p.base), nil
}

// pageID identifies a page of a server, regardless of the order of its parameters.
func pageID(u *url.URL) uint64 {
	pairs := pairsOf(u)
	slices.Sort(pairs)
	return xxhash.Sum64String(cmp.Or(u.Path, "/") + "?" + strings.Join(pairs, "&"))
}

var (
	linkValue    = regexp.MustCompile(`<([^>]*)>((?:[^,"]|"(?:[^"\\]|\\.)*")*)`)
	linkRelation = regexp.MustCompile(`(?i);\s*rel\s*=\s*(?:"([^"]*)"|([^\s;]*))`)
)

// nextOf returns the target of the relation "next" in Link headers (RFC 8288), or "".
func nextOf(headers []string) string {
	for _, value := range linkValue.FindAllStringSubmatch(strings.Join(headers, ","), -1) {
		rel := linkRelation.FindStringSubmatch(value[2])
		if rel != nil && slices.Contains(strings.Fields(strings.ToLower(rel[1]+rel[2])), "next") {
			return value[1]
		}
	}
	return ""
}

// resolve resolves a URL reference. It returns nil if the result points to another server, which must not be sent the
// source's credentials.
func resolve(from *url.URL, reference string) *url.URL {
	to, err := from.Parse(reference)
	if err != nil || to.Scheme != from.Scheme || !strings.EqualFold(to.Hostname(), from.Hostname()) || portOf(to) != portOf(from) {
		return nil
	}
	to.Host, to.User = from.Host, from.User
	return to
}

func portOf(u *url.URL) string {
	if port := u.Port(); port != "" {
		return port
	}
	return map[string]string{"http": "80", "https": "443"}[u.Scheme]
}

// withParameter returns a copy of u with one query parameter set. The other parameters keep their encoding.
func withParameter(u *url.URL, name, value string) *url.URL {
	with := *u
	pairs := slices.DeleteFunc(pairsOf(u), func(pair string) bool { return nameOf(pair) == name })
	with.RawQuery = strings.Join(append(pairs, url.QueryEscape(name)+"="+url.QueryEscape(value)), "&")
	return &with
}

func pairsOf(u *url.URL) []string {
	return strings.FieldsFunc(u.RawQuery, func(r rune) bool { return r == '&' })
}

func nameOf(pair string) string {
	name, _, _ := strings.Cut(pair, "=")
	name, _ = url.QueryUnescape(name)
	return name
}

// A link is the URL of a page, as stored in the source's position. It omits the values of the query parameters that the
// page shares with the option "url", because they may be secrets. Shared lists the names of those parameters.
type link struct {
	URL    string   `json:"url"` // path and query
	Shared []string `json:"shared,omitempty"`
}

func store(page, base *url.URL) (l link) {
	own, ours, theirs := *page, base.Query(), page.Query()
	own.RawQuery = strings.Join(slices.DeleteFunc(pairsOf(page), func(pair string) bool {
		name := nameOf(pair)
		shared := ours.Has(name) && slices.Equal(ours[name], theirs[name])
		if shared {
			l.Shared = append(l.Shared, name)
		}
		return shared
	}), "&")
	l.URL = own.RequestURI()
	return l
}

// restore returns the page's full URL, taking the server and the shared parameters from base. It returns nil for the
// zero link.
func (l link) restore(base *url.URL) *url.URL {
	page, err := url.ParseRequestURI(l.URL)
	if err != nil {
		return nil
	}
	shared := slices.DeleteFunc(pairsOf(base), func(pair string) bool { return !slices.Contains(l.Shared, nameOf(pair)) })
	page.Scheme, page.User, page.Host = base.Scheme, base.User, base.Host
	page.RawQuery = strings.Join(append(shared, pairsOf(page)...), "&")
	return page
}
