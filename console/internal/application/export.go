// SPDX-License-Identifier: Apache-2.0

package application

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/statestore"
)

// Export responds with all rows of a store, one per line, in a format that Import restores exactly. It reads one
// partition after the other, each as of one commit.
func (s *Stores) Export(w http.ResponseWriter, r *http.Request) {
	t, err := s.transfer(r)
	if err != nil {
		reply.Fail(w, transferProblem(err))
		return
	}
	if !s.scans.tryAcquire() {
		reply.Fail(w, tooMany(maxScans, "scans"))
		return
	}
	defer s.scans.release()
	first, last := int32(0), t.place.Partitions-1
	if t.only != nil {
		first, last = *t.only, *t.only
	}
	var lines *reply.Lines
	for partition := first; partition <= last && err == nil; partition++ {
		var send func(*reply.Lines) error
		if err = t.retry(r.Context(), func() (err error) { send, err = t.open(r.Context(), partition); return err }); err != nil {
			break
		}
		if lines == nil {
			lines = reply.NewLines(w)
		}
		err = send(lines)
	}
	switch {
	case lines == nil:
		reply.Fail(w, transferProblem(err))
	case err != nil:
		lines.End(transferProblem(err))
	default:
		lines.End(reply.End{End: true, Rows: lines.Rows()})
	}
}

// open starts to read a partition, here or at its owner. The returned function sends the rows, and must be called.
func (t *transfer) open(ctx context.Context, partition int32) (func(*reply.Lines) error, error) {
	scan, err := t.scan(partition)
	if !t.forwards(err) {
		return func(lines *reply.Lines) error { return errors.Join(t.sendRows(lines, partition, scan), scan.Close()) }, err
	}
	body, err := askOwner(ctx, t.app, t.task(partition), http.MethodGet, t.pathAt("export", partition), nil)
	return func(lines *reply.Lines) error { return errors.Join(copyRows(lines, body), body.Close()) }, err
}

func (t *transfer) scan(partition int32) (*engine.Scan, error) {
	part, err := t.engine.Part(t.task(partition))
	if t.global {
		part, err = t.engine.Global(t.sub.Name)
	}
	if err != nil {
		return nil, err
	}
	all := statestore.Span{From: math.MinInt64, To: math.MaxInt64}
	if t.def.Shown != nil {
		all.Prefix, all.First = true, t.def.Shown.Prefix
	}
	return part.Scan(t.def.Name, all)
}

func (t *transfer) sendRows(lines *reply.Lines, partition int32, scan *engine.Scan) error {
	for scan.Next() {
		line, err := t.line(partition, scan.Place(), scan.Value(), scan.Timestamp())
		if err == nil {
			err = lines.Add(line)
		}
		if err != nil {
			return err
		}
	}
	return scan.Err()
}

// copyRows copies the rows of another instance's export.
func copyRows(lines *reply.Lines, body io.Reader) error {
	for in := bufio.NewReader(body); ; {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return fmt.Errorf("the response of another instance was cut off: %w", err)
		}
		if !bytes.HasPrefix(line, []byte(`{"key":`)) {
			var last ownerError
			if err := json.Unmarshal(line, &last.Problem); err != nil || last.Status == 0 {
				return err
			}
			return &last
		}
		if err := lines.Add(jsontext.Value(line)); err != nil {
			return err
		}
	}
}
