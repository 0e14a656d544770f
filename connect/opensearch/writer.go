// SPDX-License-Identifier: Apache-2.0

package opensearch

import (
	"context"
	"encoding/json/jsontext"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/httpclient"
)

// A writer translates records into actions, which are operations on documents. It buffers the actions and sends them in
// bulk requests, one request at a time.
type writer struct {
	sink    Sink
	task    *connect.Task
	cluster cluster
	mapper  mapper

	topic, index string // the last record's topic, and the index for that topic
	pending      []action
	pendingBytes int
	warned       time.Time                    // when a conflict was last logged
	rejected     map[connect.Partition]bool   // whether a record was rejected since the last table snapshot began
	unstamped    map[connect.Partition]bool   // whether that flag has changed since the last call of Stamp
	written      map[connect.Partition]string // the index last written to, since the last call of Stamp
	forbidden    bool                         // the sink lacks permission to read index settings
}

func (w *writer) Write(ctx context.Context, records []connect.Record) error {
	for _, r := range records {
		if err := w.add(ctx, r); err != nil {
			return err
		}
		if len(w.pending) >= w.sink.BatchSize || w.pendingBytes >= w.sink.BatchBytes {
			if err := w.Flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *writer) add(ctx context.Context, r connect.Record) (err error) {
	if r.Rejected {
		w.setRejected(r.Origin(), true)
		return nil
	}
	if r.Topic != w.topic || w.index == "" {
		w.topic = r.Topic
		if w.index, err = w.sink.indexOf(r.Topic); err != nil {
			return err
		}
	}
	a := action{index: w.index, record: r}
	if err := w.mapper.fill(&a); err != nil {
		return w.reject(r, err)
	}
	switch a.kind {
	case skip:
	case truncate, begin, sweep, abandon:
		if err := w.Flush(ctx); err != nil {
			return err
		}
		switch {
		case a.kind == begin:
			w.setRejected(r.Origin(), false)
		case a.kind == abandon, a.kind == sweep && w.rejected[r.Origin()]:
			return w.abandon(ctx, &a)
		default:
			return w.truncate(ctx, &a)
		}
	default:
		w.written[r.Origin()] = a.index
		w.pending, w.pendingBytes = append(w.pending, a), w.pendingBytes+len(r.Value)
	}
	return nil
}

// WatchesRejections implements [connect.RejectionWatcher].
func (*writer) WatchesRejections() {}

func (w *writer) reject(r connect.Record, cause error) error {
	w.setRejected(r.Origin(), true)
	return w.task.Reject(r, cause)
}

func (w *writer) setRejected(p connect.Partition, has bool) {
	w.rejected[p], w.unstamped[p] = has, true
}

func (w *writer) Flush(ctx context.Context) error {
	err := w.completePatches(ctx)
	if err == nil {
		err = w.send(ctx, w.pending)
	}
	clear(w.pending)
	w.pending, w.pendingBytes = w.pending[:0], 0
	return err
}

func (w *writer) Close() error {
	w.cluster.client.Close()
	return nil
}

// completePatches turns the pending patches, which are updates without their unchanged columns, into whole documents.
// The server's own partial update is no alternative, because it cannot take the record's offset as the version.
func (w *writer) completePatches(ctx context.Context) error {
	if !slices.ContainsFunc(w.pending, func(a action) bool { return a.kind == patch }) {
		return nil
	}
	latest := map[address][]byte{}
	var wanted []address
	for i := range w.pending {
		at := w.pending[i].address()
		if _, known := latest[at]; !known && w.pending[i].kind == patch {
			wanted = append(wanted, at)
		}
		latest[at] = nil
	}
	for some := range slices.Chunk(wanted, 100) {
		if err := w.cluster.client.Retry(ctx, func() error { return w.fetch(ctx, some, latest) }); err != nil {
			return fmt.Errorf("read the documents of partial updates: %w", err)
		}
	}
	for i := range w.pending {
		a := &w.pending[i]
		if a.kind == patch {
			w.mapper.complete(a, latest[a.address()])
		}
		latest[a.address()] = a.document
	}
	return nil
}

// fetch reads the current documents at the wanted addresses. Unlike a search, it also finds documents that were written
// since the index's last refresh.
func (w *writer) fetch(ctx context.Context, wanted []address, into map[address][]byte) error {
	var response struct {
		Docs []struct {
			Found  bool           `json:"found"`
			Source jsontext.Value `json:"_source"`
			Error  *failure       `json:"error"`
		} `json:"docs"`
	}
	if err := w.cluster.call(ctx, http.MethodPost, "/_mget", map[string]any{"docs": wanted}, &response); err != nil {
		return err
	}
	if len(response.Docs) != len(wanted) {
		return fmt.Errorf("the response has %d of %d documents", len(response.Docs), len(wanted))
	}
	for i, d := range response.Docs {
		switch {
		case d.Error != nil && d.Error.Type != noIndex:
			return httpclient.Temporary(d.Error)
		case d.Found && d.Source == nil:
			return fmt.Errorf("the index %q keeps no _source", wanted[i].Index)
		}
		into[wanted[i]] = d.Source
	}
	return nil
}
