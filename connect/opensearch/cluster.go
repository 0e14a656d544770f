// SPDX-License-Identifier: Apache-2.0

package opensearch

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"strings"

	"github.com/millrace/millrace/connect/internal/httpclient"
)

// A cluster sends requests to one OpenSearch node, and moves on to the next node when a request fails.
type cluster struct {
	client *httpclient.Client
	urls   []string
	at     int
}

// call sends a request once, and decodes the response. A body of type []byte is sent as JSON lines. Any other body is
// encoded as JSON.
func (c *cluster) call(ctx context.Context, method, path string, body, response any) (err error) {
	r := httpclient.Request{Method: method, URL: strings.TrimRight(c.urls[c.at%len(c.urls)], "/") + path}
	switch body := body.(type) {
	case nil:
	case []byte:
		r.Body, r.Header = body, http.Header{"Content-Type": {"application/x-ndjson"}}
	default:
		r.Header = http.Header{"Content-Type": {"application/json"}}
		if r.Body, err = json.Marshal(body); err != nil {
			return fmt.Errorf("encode a request: %w", err)
		}
	}
	got, err := c.client.Do(ctx, r)
	if err != nil {
		c.at++
		return err
	}
	if err := json.Unmarshal(got.Body, response, jsontext.AllowInvalidUTF8(true)); err != nil {
		return fmt.Errorf("the response is not from OpenSearch: check url: %w", err)
	}
	return nil
}

// A failure is the error of one item of a request.
type failure struct {
	Type   string   `json:"type"`
	Reason string   `json:"reason"`
	Cause  *failure `json:"caused_by"`
}

func (f *failure) Error() string {
	if f.Cause != nil {
		return fmt.Sprintf("%s: %s: %v", f.Type, f.Reason, f.Cause)
	}
	return f.Type + ": " + f.Reason
}

const noIndex = "index_not_found_exception"

// ofDocument reports whether the error was caused by the document, as opposed to the index or the connector's options.
func (f *failure) ofDocument() bool {
	switch f.Type {
	case "mapper_parsing_exception", "document_parsing_exception", "strict_dynamic_mapping_exception", "x_content_parse_exception":
		return true
	case "illegal_argument_exception": // aliases, data streams and pipelines cause this type too, so check the text
		for _, words := range []string{"mapper [", "object mapping", "Limit of ", "immense term"} {
			if strings.Contains(f.Reason, words) {
				return true
			}
		}
	}
	return false
}
