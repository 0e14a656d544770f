// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/httpclient"
	"github.com/millrace/millrace/internal/encoding/charset"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A Poll is a source that requests a URL at an interval, follows the pagination of the response, and sends each item as
// a record. The records of a page are committed together with the position after that page. Options name nested fields
// with dots, as in "data.orders".
type Poll struct {
	URL           string        `connect:"url,required" doc:"The URL to poll with GET."`
	Every         time.Duration `connect:"poll.interval.ms" default:"1m" doc:"The pause after the last page."`
	Once          bool          `connect:"once" doc:"End after the last page."`
	Format        string        `connect:"format" default:"json" oneof:"json,jsonl,lines,whole" doc:"How a response is divided into items."`
	Items         string        `connect:"items.field" doc:"The field of the response that has the items. By default, the whole response."`
	ItemsOptional bool          `connect:"items.optional" doc:"Treat a response without items.field as empty instead of as an error."`
	KeyField      string        `connect:"key.field" doc:"The field of an item that is its key."`

	NextField     string `connect:"next.field" doc:"The field of the response with the next page's URL or token. By default, the Link header has the URL."`
	NextParameter string `connect:"next.parameter" doc:"The query parameter for next.field, if that is a token."`

	CursorField     string `connect:"cursor.field" doc:"The field of an item that grows with time. Its greatest value is the cursor."`
	CursorInAnswer  string `connect:"cursor.answer.field" doc:"The field of the last page that is the cursor, in place of cursor.field."`
	CursorParameter string `connect:"cursor.parameter" doc:"The query parameter that carries the cursor."`
	CursorInitial   string `connect:"cursor.initial" doc:"The cursor of the first request."`
	Client
}

// Check validates the options.
func (p Poll) Check() error {
	_, err := httpclient.ParseURL(p.URL)
	switch {
	case err != nil:
		return fmt.Errorf("url: %w", err)
	case p.Format != "json" && cmp.Or(p.Items, p.NextField, p.CursorInAnswer) != "":
		return errors.New("format: items.field, next.field and cursor.answer.field need json")
	case p.NextParameter != "" && p.NextField == "":
		return errors.New("next.parameter: it needs next.field")
	case p.CursorInAnswer != "" && (p.CursorField != "" || p.CursorParameter == ""):
		return errors.New("cursor.answer.field: it needs cursor.parameter, and excludes cursor.field")
	case cmp.Or(p.CursorField, p.CursorInAnswer) == "" && cmp.Or(p.CursorParameter, p.CursorInitial) != "":
		return errors.New("cursor.parameter and cursor.initial need cursor.field or cursor.answer.field")
	}
	return p.Client.Check()
}

// MaxTasks returns 1, because pages are read sequentially.
func (Poll) MaxTasks() int { return 1 }

// A position is where a Poll resumes. A round is one pass through all pages. A cursor marks the newest item so far,
// for example by its timestamp.
type position struct {
	cursor        // the cursor after the last complete round
	ETag   string `json:"etag,omitzero"`    // the ETag of the response for that cursor, if it was a single page
	Next   link   `json:"next,omitzero"`    // the next page of a round that is not complete
	Ahead  cursor `json:"reached,omitzero"` // the cursor that the incomplete round has reached
}

// A poller is one run of a Poll.
type poller struct {
	Poll
	task   *connect.Task
	out    connect.Output
	client *httpclient.Client
	base   *url.URL
	part   connect.Part
	at     position
	asked  map[uint64]bool // the pages requested in this round, by pageID
	fields finder
}

// Follows implements [connect.Follower].
func (p Poll) Follows() bool { return !p.Once }

// Read implements [connect.SourceConnector].
func (p Poll) Read(ctx context.Context, task *connect.Task, out connect.Output) error {
	base, err := httpclient.ParseURL(p.URL)
	if err != nil {
		return fmt.Errorf("url: %w", err)
	}
	client, err := httpclient.Open(p.Client, 1, task.Log)
	if err != nil {
		return err
	}
	defer client.Close()
	run := &poller{Poll: p, task: task, out: out, client: client, base: base}
	// Leave the query out of the position's key. It may hold secrets, which also change over time.
	run.part = connect.PartOf("url", base.Scheme+"://"+base.Host+base.Path)
	if _, err := out.Position(run.part, &run.at); err != nil {
		return err
	}
	run.at.Value = cmp.Or(run.at.Value, p.CursorInitial)
	for {
		more, err := run.round(ctx)
		if err != nil || p.Once && !more {
			return err
		}
		if !more {
			if backoff.Sleep(ctx, p.Every) != nil {
				return ctx.Err()
			}
		}
	}
}

// round reads all pages. It reports whether to poll again at once, which is the case if the cursor has advanced: some
// servers return only a limited number of items, and expect another request with the new cursor.
func (p *poller) round(ctx context.Context) (more bool, _ error) {
	before, sent := p.at.Value, 0
	for p.asked = map[uint64]bool{}; ; {
		address := p.address()
		p.asked[pageID(address)] = true
		n, err := p.page(ctx, address)
		sent += n
		switch status := httpclient.Status(err); {
		case status == http.StatusNotModified:
			return false, nil
		case isExpired(status) && len(p.asked) == 1 && p.at.Next.URL != "":
			p.task.Log.Warn("the stored page is gone: reading from the first page again", "err", err)
			p.at.Next, p.at.Ahead = link{}, cursor{}
			return true, nil
		case err != nil || p.at.Next.URL == "":
			return sent > 0 && p.CursorParameter != "" && p.at.Value != before, err
		}
	}
}

func isExpired(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusNotFound || status == http.StatusGone || status == http.StatusUnprocessableEntity
}

// address returns the URL of the page to request.
func (p *poller) address() *url.URL {
	if next := p.at.Next.restore(p.base); next != nil {
		return next
	}
	if p.CursorParameter == "" || p.at.Value == "" {
		return p.base
	}
	return withParameter(p.base, p.CursorParameter, p.at.Value)
}

// page requests a page, and commits its items with the position after it.
func (p *poller) page(ctx context.Context, address *url.URL) (sent int, _ error) {
	first := p.at.Next.URL == ""
	response, address, err := p.get(ctx, address)
	if err != nil {
		return 0, err
	}
	body := response.Body
	if p.Format != "whole" || p.Items != "" {
		body = charset.Decode(body)
	}
	next, err := p.nextPage(address, response.Header, body)
	if err != nil {
		return 0, err
	}
	if first {
		p.at.Ahead = p.at.clone()
	}
	if token := p.fields.text(body, p.CursorInAnswer); len(token) > 0 {
		p.at.Ahead.Value = string(token)
	}
	if sent, err = p.sendItems(response.Body); err != nil {
		return 0, err
	}
	was := p.at
	if p.at.ETag, p.at.Next = "", next; next.URL == "" {
		p.at = position{cursor: was.Ahead}
		if first && (p.CursorParameter == "" || was.Value == p.at.Value) {
			p.at.ETag = response.Header.Get("ETag")
		}
	}
	if sent == 0 && first && next.URL == "" && was.Value == p.at.Value && was.ETag == p.at.ETag {
		return 0, nil // the position is the same
	}
	if err := p.out.Mark(p.part, p.at); err != nil {
		return 0, err
	}
	return sent, p.out.Commit()
}

// get requests address, following redirects within the server. It also returns the final URL.
func (p *poller) get(ctx context.Context, address *url.URL) (httpclient.Answer, *url.URL, error) {
	header := http.Header{}
	if p.Format == "json" {
		header.Set("Accept", "application/json, */*;q=0.1")
	}
	if p.at.ETag != "" {
		header.Set("If-None-Match", p.at.ETag)
	}
	for hops := 0; ; hops++ {
		response, err := p.client.Send(ctx, httpclient.Request{Method: http.MethodGet, URL: address.String(), Header: header})
		moved, ok := errors.AsType[*httpclient.StatusError](err)
		if !ok || moved.Code/100 != 3 || moved.Header.Get("Location") == "" || hops == 10 {
			return response, address, err
		}
		if address = resolve(address, moved.Header.Get("Location")); address == nil {
			return response, nil, err
		}
	}
}

// sendItems sends the new items of a response.
func (p *poller) sendItems(body []byte) (sent int, _ error) {
	items, err := p.itemsOf(body)
	if err != nil {
		return 0, err
	}
	for _, item := range items {
		r := connect.Record{Key: p.fields.text(item, p.KeyField), Value: item}
		switch value := string(p.fields.text(item, p.CursorField)); {
		case p.CursorField == "":
			err = p.out.Send(r)
		case value == "":
			err = p.task.Reject(r, fmt.Errorf("the item has no field %q (cursor.field)", p.CursorField))
		case p.at.covers(value, item):
			continue
		default:
			p.at.Ahead.advance(value, item)
			err = p.out.Send(r)
		}
		if err != nil {
			return 0, err
		}
		sent++
	}
	return sent, nil
}

func (p *poller) itemsOf(body []byte) ([][]byte, error) {
	if p.Items == "" {
		return split(p.Format, body)
	}
	whole, err := split("jsonl", body) // validate first, so that a truncated response does not look empty
	if err != nil || len(whole) == 0 {
		return nil, err
	}
	switch field := p.fields.find(whole[0], p.Items); {
	case field == nil && !p.ItemsOptional:
		return nil, fmt.Errorf("the response has no field %q: check items.field, or set items.optional", p.Items)
	case string(field) == "null":
		return nil, nil
	default:
		return split("json", field)
	}
}
