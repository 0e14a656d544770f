// SPDX-License-Identifier: Apache-2.0

package opensearch

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/millrace/millrace/connect/internal/httpclient"
)

// An outcome is the server's result for one action.
type outcome struct {
	Index  string   `json:"_index"` // the real index, even if the action named an alias or a data stream
	Status int      `json:"status"`
	Error  *failure `json:"error"`
}

// An item is one entry of a bulk response. Only the field for the action's operation is set.
type item struct {
	Index  outcome `json:"index"`
	Create outcome `json:"create"`
	Update outcome `json:"update"`
	Delete outcome `json:"delete"`
}

// send sends the actions, and returns when each has taken effect or been rejected. It may modify the elements of the
// slice.
func (w *writer) send(ctx context.Context, actions []action) error {
	for len(actions) > 0 {
		n, size := 1, len(actions[0].document)
		for ; n < len(actions) && size+len(actions[n].document) <= w.sink.BatchBytes; n++ {
			size += len(actions[n].document)
		}
		if err := w.sendBatch(ctx, actions[:n]); err != nil {
			return err
		}
		actions = actions[n:]
	}
	return nil
}

// sendBatch sends actions in one request, and retries those that the server is too busy for. If the request is too
// large, sendBatch sends each half separately.
func (w *writer) sendBatch(ctx context.Context, actions []action) error {
	var rejectErr error // returned by Reject, and never retried
	err := w.cluster.client.Retry(ctx, func() (err error) {
		for len(actions) > 0 && err == nil {
			var items []item
			if items, err = w.bulk(ctx, actions); err == nil {
				actions, err, rejectErr = w.classify(actions, items)
			}
		}
		return err
	})
	switch {
	case httpclient.Status(err) != http.StatusRequestEntityTooLarge:
		return cmp.Or(rejectErr, err)
	case len(actions) == 1:
		return w.reject(actions[0].record, err)
	}
	if err := w.sendBatch(ctx, actions[:len(actions)/2]); err != nil {
		return err
	}
	return w.sendBatch(ctx, actions[len(actions)/2:])
}

// bulk sends one request, and returns an item for each action.
func (w *writer) bulk(ctx context.Context, actions []action) ([]item, error) {
	size := 0
	for i := range actions {
		size += len(actions[i].index) + len(actions[i].id) + len(actions[i].document) + 96
	}
	body := make([]byte, 0, size)
	for i := range actions {
		body = actions[i].appendTo(body, &w.sink)
	}
	var response struct {
		Items []item `json:"items"`
	}
	if err := w.cluster.call(ctx, http.MethodPost, "/_bulk?filter_path=items.*.status,items.*.error,items.create._index", body, &response); err != nil {
		return nil, err
	}
	if len(response.Items) != len(actions) {
		return nil, fmt.Errorf("the response has %d items for %d actions: check url", len(response.Items), len(actions))
	}
	return response.Items, nil
}

// classify examines the response to a bulk request, and returns the actions to send again. If an action is repeated,
// all later actions on the same document id are repeated too, to keep their order. The result busy is a temporary
// error, set if the retry must wait. The result final is an error that ends the task.
func (w *writer) classify(actions []action, items []item) (again []action, busy, final error) {
	behind := map[string]bool{} // ids with an action to repeat, in any index: an index may have aliases
	for i, it := range items {
		a, o := &actions[i], cmp.Or(it.Index, it.Create, it.Update, it.Delete)
		conflict := o.Status == http.StatusConflict
		if o.Error == nil && o.Status/100 != 2 {
			o.Error = &failure{Type: "status", Reason: fmt.Sprint(o.Status)}
		}
		switch {
		case httpclient.Busy(o.Status) || conflict && w.sink.Method == "upsert":
			busy, behind[string(a.id)] = httpclient.Temporary(fmt.Errorf("index %q: %w", a.index, o.Error)), true
		case conflict && a.replaces: // delete and create again: a data stream cannot overwrite a document
			if a.evicted {
				busy = httpclient.Temporary(fmt.Errorf("index %q: %w", a.index, o.Error))
			}
			again = append(again, action{kind: remove, index: cmp.Or(o.Index, a.index), id: a.id, record: a.record})
			a.evicted, behind[string(a.id)] = true, true
		case o.Status/100 == 2 || o.Status == http.StatusNotFound && a.kind == remove:
		case conflict:
			w.noteConflict(a)
		case o.Error.ofDocument():
			if err := w.reject(a.record, o.Error); err != nil {
				return nil, nil, err
			}
			continue
		default:
			return nil, nil, fmt.Errorf("index %q: %w", a.index, o.Error)
		}
		if behind[string(a.id)] {
			again = append(again, *a)
		}
	}
	return again, busy, nil
}

// noteConflict logs, at most once a minute, that a record changed nothing.
func (w *writer) noteConflict(a *action) {
	if time.Since(w.warned) < time.Minute {
		return
	}
	w.warned = time.Now()
	const harmless = "a record is skipped, as its document is not older. That is normal after a restart. "
	advice := "If the topic was recreated, or a key is in several partitions, use a new index or version.type=internal"
	if !w.sink.versioned() {
		advice = "write.method=create never changes a document"
	}
	w.task.Log.Warn(harmless+advice, "index", a.index, "topic", a.record.Origin().Topic, "partition", a.record.Partition, "offset", a.record.Offset)
}
