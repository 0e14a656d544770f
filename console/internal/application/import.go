// SPDX-License-Identifier: Apache-2.0

package application

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/parallel"
)

// Imported is the result of an import.
type Imported struct {
	Rows    int `json:"rows"`    // lines with a value
	Deleted int `json:"deleted"` // lines whose value is null
	Expired int `json:"expired"` // those of both kinds that were skipped, because their windows had expired
}

// A share is the part of an import that belongs to one partition.
type share struct {
	rows    []statestore.ImportedRow
	text    []byte // the same rows as lines, in case they must be forwarded
	expired int
}

const (
	maxImportBytes   = 32 << 20 // per request
	partitionsAtOnce = 64
)

// Import returns the handler that puts the lines of a request into a store, and responds once they are committed. It
// checks all lines first, and does nothing else if the parameter check is true. It rejects all requests unless allowed.
func (s *Stores) Import(allowed bool) http.Handler {
	return http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !allowed {
			reply.Fail(w, reply.NewProblem(http.StatusForbidden, "no-control", errors.New("imports are off: start every instance with --control")))
			return
		}
		t, err := s.transfer(r)
		if err != nil {
			reply.Fail(w, transferProblem(err))
			return
		}
		if err := t.checkStore(); err != nil {
			reply.Fail(w, reply.NewProblem(http.StatusUnprocessableEntity, "no-import", fmt.Errorf("rows can't be imported into store %q: %w", t.def.Name, err)))
			return
		}
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxImportBytes))
		if err != nil {
			reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", fmt.Errorf("read up to %d bytes of rows: %w", maxImportBytes, err)))
			return
		}
		t.importLines(w, r, body)
	}))
}

func (t *transfer) checkStore() error {
	if t.global {
		return errors.New("it is a copy of a topic, without a changelog: write the rows to that topic")
	}
	return t.sub.CheckImport(t.def)
}

func (t *transfer) importLines(w http.ResponseWriter, r *http.Request, body []byte) {
	var result Imported
	shares, number := map[int32]*share{}, 0
	for text := range bytes.Lines(body) {
		if number++; len(bytes.TrimSpace(text)) == 0 {
			continue
		}
		row, partition, err := t.parse(text)
		if err != nil {
			problem := reply.NewProblem(http.StatusBadRequest, "bad-row", err)
			problem.Line = number
			reply.Fail(w, problem)
			return
		}
		if shares[partition] == nil {
			shares[partition] = &share{}
		}
		sh := shares[partition]
		if sh.rows, sh.text = append(sh.rows, row), append(sh.text, text...); row.Value == nil {
			result.Deleted++
		} else {
			result.Rows++
		}
	}
	if r.URL.Query().Has("check") && r.URL.Query().Get("check") != "false" {
		clear(shares)
	}
	partitions := slices.Collect(maps.Keys(shares))
	if err := parallel.UntilError(r.Context(), len(partitions), partitionsAtOnce, func(ctx context.Context, i int) error {
		return t.retry(ctx, func() error { return t.put(ctx, partitions[i], shares[partitions[i]]) })
	}); err != nil {
		reply.Fail(w, transferProblem(err))
		return
	}
	for _, sh := range shares {
		result.Expired += sh.expired
	}
	reply.JSON(w, result)
}

// put commits a share, here or at the owner of its partition.
func (t *transfer) put(ctx context.Context, partition int32, sh *share) (err error) {
	if sh.expired, err = t.engine.Import(ctx, t.task(partition), t.def.Name, sh.rows); !t.forwards(err) {
		return err
	}
	body, err := askOwner(ctx, t.app, t.task(partition), http.MethodPost, t.pathAt("import", partition), bytes.NewReader(sh.text))
	if err != nil {
		return err
	}
	var result Imported
	err = errors.Join(json.UnmarshalRead(body, &result), body.Close())
	sh.expired = result.Expired
	return err
}
