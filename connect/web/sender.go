// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/httpclient"
)

// A sender turns records into requests. Several goroutines may use it.
type sender struct {
	*writer
	reject func(r *connect.Record, cause error) error
}

// sendQueue sends the records of a queue in sequential requests.
func (s sender) sendQueue(ctx context.Context, queue []*connect.Record) error {
	for len(queue) > 0 {
		n := s.batchLength(queue)
		if err := s.send(ctx, queue[:n]); err != nil {
			return err
		}
		queue = queue[n:]
	}
	return nil
}

// batchLength returns how many of the first records go into one request.
func (s sender) batchLength(queue []*connect.Record) int {
	first, byKey := queue[0], strings.Contains(s.sink.URL, "${key}")
	n, size := 1, len(first.Value)
	for ; n < min(len(queue), s.sink.BatchSize) && first.Value != nil; n++ {
		r := queue[n]
		sameURL := r.Topic == first.Topic && (!byKey || bytes.Equal(r.Key, first.Key))
		if size += len(r.Value); size > s.sink.BatchBytes || r.Value == nil || !sameURL {
			break
		}
	}
	return n
}

// send sends a batch. If the server rejects its data, send bisects the batch to isolate the bad records.
func (s sender) send(ctx context.Context, batch []*connect.Record) error {
	request, err := s.request(batch)
	if err == nil {
		_, err = s.client.Send(ctx, request)
		status := httpclient.Status(err)
		if request.Method == http.MethodDelete && (status == http.StatusNotFound || status == http.StatusGone) {
			return nil
		}
		if err == nil || !slices.Contains(s.sink.RejectCodes, strconv.Itoa(status)) {
			return err
		}
	}
	if len(batch) == 1 {
		return s.reject(batch[0], err)
	}
	if err := s.send(ctx, batch[:len(batch)/2]); err != nil {
		return err
	}
	return s.send(ctx, batch[len(batch)/2:])
}

// request returns the HTTP request for a batch. Any error means that one of the batch's records is bad.
func (s sender) request(batch []*connect.Record) (r httpclient.Request, err error) {
	first := batch[0]
	r = httpclient.Request{Method: s.sink.Method, Header: http.Header{"Idempotency-Key": {idempotencyKey(batch)}}, Discard: true}
	if r.URL, err = expand(s.sink.URL, "${topic}", []byte(first.Topic)); err != nil {
		return r, err
	}
	if r.URL, err = expand(r.URL, "${key}", httpclient.KeyText(first.Key)); err != nil {
		return r, err
	}
	var contentType string
	switch {
	case first.Value == nil && s.sink.Nulls == "fail":
		return r, errors.New("the value is null (behavior.on.null.values)")
	case first.Value == nil:
		r.Method = http.MethodDelete
		return r, nil
	case s.sink.BatchSize == 1:
		r.Body, contentType = first.Value, mediaType(first.Value)
	case s.sink.BatchFormat == "jsonl":
		r.Body, err = join(batch, "", '\n', '\n')
		contentType = "application/x-ndjson"
	default:
		r.Body, err = join(batch, "[", ',', ']')
		contentType = "application/json"
	}
	r.Header.Set("Content-Type", contentType)
	return r, err
}

// idempotencyKey returns the Idempotency-Key header for a batch. It names the topic, partition and offsets:
// "orders+3+41" for one record, and "orders+3+41-57" for several.
func idempotencyKey(batch []*connect.Record) string {
	key := httpclient.AppendPlace(make([]byte, 0, 64), batch[0])
	if len(batch) > 1 {
		key = strconv.AppendInt(append(key, '-'), batch[len(batch)-1].Offset, 10)
	}
	return url.PathEscape(string(key))
}

// expand replaces a placeholder in a URL by value, escaped so that it is safe in both a path and a query.
func expand(address, placeholder string, value []byte) (string, error) {
	if !strings.Contains(address, placeholder) {
		return address, nil
	}
	text := string(value)
	// Even when escaped, these would make the URL refer to the enclosing directory or its parent.
	if text == "" || text == "." || text == ".." {
		return "", fmt.Errorf("%q can't replace %s in a URL", text, placeholder)
	}
	return strings.ReplaceAll(address, placeholder, strings.ReplaceAll(url.QueryEscape(text), "+", "%20")), nil
}

func mediaType(value []byte) string {
	switch {
	case jsontext.Value(value).IsValid(jsontext.AllowDuplicateNames(true)):
		return "application/json"
	case utf8.Valid(value):
		return "text/plain; charset=utf-8"
	}
	return "application/octet-stream"
}

// join writes the values as JSON, each on one line. Text becomes a string.
func join(batch []*connect.Record, open string, between, end byte) ([]byte, error) {
	size := len(open)
	for _, r := range batch {
		size += len(r.Value) + 1
	}
	body := append(make([]byte, 0, size), open...)
	for _, r := range batch {
		next, err := jsontext.AppendFormat(body, r.Value, jsontext.AllowDuplicateNames(true), jsontext.PreserveRawStrings(true))
		if err != nil {
			if next, err = jsontext.AppendQuote(body, r.Value); err != nil {
				return nil, errors.New("the value is neither JSON nor UTF-8, so it can't be part of a batch")
			}
		}
		body = append(next, between)
	}
	body[len(body)-1] = end
	return body, nil
}
