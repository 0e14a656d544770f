// SPDX-License-Identifier: Apache-2.0

package opensearch

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect/internal/httpclient"
)

// truncate applies a truncation event, or the end of a complete snapshot. It deletes the documents that earlier records
// of the event's partition wrote, except those of the snapshot that is ending. Every partition has a copy of the event,
// and each copy deletes only its own partition's documents, because the other partitions may be far ahead or behind.
// truncate does not use _delete_by_query, because the deletions need the event's offset as their version.
func (w *writer) truncate(ctx context.Context, event *action) error {
	if event.record.Offset == 0 && w.sink.versioned() {
		return nil // the partition's first record, so there is nothing to delete
	}
	if err := w.deleteAll(ctx, event, func(h hit) bool { return h.origin() != event.snapshot }); err != nil {
		return fmt.Errorf("truncate the index %q: %w", event.index, err)
	}
	w.task.Log.Info("applied a truncation", "index", event.index, "partition", event.record.Partition)
	return nil
}

// abandon ends a snapshot that lacks some rows. The old documents stay. If the table has no key, the snapshot's
// documents have not replaced the old ones but duplicate them, so abandon deletes the snapshot's documents.
func (w *writer) abandon(ctx context.Context, end *action) error {
	w.task.Log.Warn("rows of the snapshot were rejected, so old documents stay until a snapshot is complete", "index", end.index)
	place := string(httpclient.AppendPartition(nil, &end.record)) + "+"
	keyless := func(h hit) bool { return strings.HasPrefix(h.ID, place) }
	hasOld := false
	err := w.cluster.client.Retry(ctx, func() error {
		return w.scan(ctx, end, func(hits []hit) bool {
			hasOld = slices.ContainsFunc(hits, func(h hit) bool { return keyless(h) && h.origin() != end.snapshot })
			return !hasOld
		})
	})
	if err == nil && hasOld {
		err = w.deleteAll(ctx, end, func(h hit) bool { return keyless(h) && h.origin() == end.snapshot })
	}
	if err != nil {
		return fmt.Errorf("remove an incomplete snapshot from the index %q: %w", end.index, err)
	}
	return nil
}

// deleteAll scans the documents of the event's partition, and deletes those for which the function matches returns
// true.
func (w *writer) deleteAll(ctx context.Context, event *action, matches func(hit) bool) error {
	var failed error // an error of send, which has done its own retries and must not be retried again
	err := w.cluster.client.Retry(ctx, func() error {
		return w.scan(ctx, event, func(hits []hit) bool {
			var deletions []action
			for _, h := range hits {
				if matches(h) {
					deletions = append(deletions, action{kind: remove, index: h.Index, id: []byte(h.ID), record: event.record})
				}
			}
			failed = w.send(ctx, deletions)
			return failed == nil
		})
	})
	return errors.Join(err, failed)
}

// A hit is a document that a search has found.
type hit struct {
	address
	Version int64          `json:"_version"`
	Source  map[string]any `json:"_source"`
}

func (h hit) origin() string {
	field, _ := h.Source[originField].(string)
	return field
}

// A page is the response to a search or a refresh.
type page struct {
	Scroll   string `json:"_scroll_id"`
	TimedOut bool   `json:"timed_out"`
	Shards   struct {
		Total      int `json:"total"`
		Successful int `json:"successful"`
		Failed     int `json:"failed"`
	} `json:"_shards"`
	Hits struct {
		Hits []hit `json:"hits"`
	} `json:"hits"`
}

// scan finds the documents that earlier records of the event's partition wrote. It calls the function each with one
// page of them at a time. After an error the scan must start over, because the server's scroll API does not repeat a
// page.
func (w *writer) scan(ctx context.Context, event *action, each func([]hit) bool) error {
	index, origin := "/"+url.PathEscape(event.index), string(httpclient.AppendPartition(nil, &event.record))
	var p page
	if err := w.cluster.call(ctx, http.MethodPost, index+"/_refresh?ignore_unavailable=true", nil, &p); err != nil {
		return err
	} else if p.Shards.Failed > 0 {
		return httpclient.Temporary(errors.New("not all shards are refreshed"))
	}
	scroll := ""
	defer func() {
		if scroll != "" { // errors don't matter: the scroll also expires
			_ = w.cluster.call(ctx, http.MethodDelete, "/_search/scroll", map[string]any{"scroll_id": scroll}, new(page))
		}
	}()
	for path, request := index+"/_search?scroll=5m&ignore_unavailable=true", search(origin, min(w.sink.BatchSize, 10_000)); ; {
		p = page{}
		if err := w.cluster.call(ctx, http.MethodPost, path, request, &p); err != nil {
			return err
		}
		if scroll = p.Scroll; p.TimedOut || p.Shards.Successful < p.Shards.Total {
			return httpclient.Temporary(errors.New("not all shards have responded"))
		}
		if len(p.Hits.Hits) == 0 || !each(slices.DeleteFunc(p.Hits.Hits, func(h hit) bool {
			from, _, _ := strings.Cut(h.origin(), "@")
			return from != origin || h.Version >= event.record.Offset && w.sink.versioned()
		})) {
			return nil
		}
		path, request = "/_search/scroll", map[string]any{"scroll": "5m", "scroll_id": scroll}
	}
}

// search returns a query for the documents whose originField names the given partition. The query may match other
// documents too. It works whether the field is mapped as text, as a keyword or not at all.
func search(origin string, size int) map[string]any {
	type object = map[string]any
	return object{"size": size, "sort": []string{"_doc"}, "version": true, "_source": []string{originField}, "query": object{"bool": object{"should": []object{
		{"match_phrase": object{originField: origin}},
		{"prefix": object{originField: origin + "@"}},
		{"bool": object{"must_not": object{"exists": object{"field": originField}}}},
	}}}}
}
