// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
)

// About returns the approximate number of rows. The count is exact if no partition has more than 10,000 rows.
func (r Rows[K, V]) About(ctx context.Context, options ...Option) (int64, error) {
	return r.source.about(ctx, optionsOf(options))
}

// About returns the approximate number of windows or sessions. See [Rows.About].
func (r timedRows[K, W, V]) About(ctx context.Context, options ...Option) (int64, error) {
	return r.source.about(ctx, optionsOf(options))
}

// About returns the approximate number of rows. See [Rows.About].
func (r JSONRows) About(ctx context.Context, options ...Option) (int64, error) {
	return r.source.about(ctx, optionsOf(options))
}

func (s *source) about(ctx context.Context, o *options) (n int64, err error) {
	if s.err != nil {
		return 0, s.err
	}
	err = s.retry(ctx, o, func() error {
		partitions, _, err := s.partitions()
		if err != nil {
			return err
		}
		if err := s.awaitRecords(ctx, o.after, allOf(partitions)); err != nil {
			return err
		}
		here, remote, err := s.locate(allOf(partitions), o)
		if err != nil {
			return err
		}
		n = 0
		for _, part := range here {
			rows, err := countPart(part, s.name)
			if err != nil {
				return err
			}
			n += rows
		}
		for owner, its := range remote {
			rows, err := s.peers.about(ctx, owner, rowsRequest{Sub: s.sub.Name, Store: s.name, Partitions: its})
			if err != nil {
				return err
			}
			n += rows
		}
		return nil
	})
	return n, err
}

// countPart counts the rows of one task of this instance.
func countPart(part *engine.Part, store string) (int64, error) {
	view, err := part.View(store)
	if err != nil {
		return 0, err
	}
	n, err := view.About()
	return n, errors.Join(err, part.Check())
}

// about asks the instance at an address how many rows it has.
func (p peers) about(ctx context.Context, addr string, q rowsRequest) (n int64, err error) {
	resp, err := p.post(ctx, addr, aboutPath, q)
	if err != nil {
		return 0, err
	}
	if err = errors.Join(json.NewDecoder(resp.Body).Decode(&n), resp.Body.Close()); err != nil {
		err = fmt.Errorf("%w: %w", errCut, err)
	}
	return n, err
}

// about responds with the approximate number of rows in some local tasks.
func (h *handler) about(w http.ResponseWriter, r *http.Request) {
	var q rowsRequest
	if !readJSON(w, r, &q) {
		return
	}
	sum := int64(0)
	for _, p := range q.Partitions {
		part, err := h.app.Part(assign.TaskID{Sub: q.Sub, Partition: p})
		if err == nil {
			var n int64
			n, err = countPart(part, q.Store)
			sum += n
		}
		if err != nil {
			writeProblem(w, http.StatusServiceUnavailable, err)
			return
		}
	}
	_ = json.NewEncoder(w).Encode(sum) // the client may have disconnected
}
