// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/peer"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// The endpoints that instances call on each other. Each takes a POST with a JSON body.
const (
	rowsPath      = "/peers/rows"      // takes a rowsRequest; responds with rows in the format of wire.go
	indexPath     = "/peers/index"     // like rowsPath, for a span of an index, which older versions would take for one of keys
	standbyPath   = "/peers/standby"   // like rowsPath, for the rows of standbys; responds with ageHeader
	aboutPath     = "/peers/about"     // takes a rowsRequest; responds with the number of rows
	committedPath = "/peers/committed" // takes a commitRequest; responds when the commit is done
	watchedPath   = "/peers/watched"   // takes the tasks that are being watched
)

// nextHeader is set in the response to a rowsRequest with Watched. It holds, as JSON, the changelog offsets from which
// a watch must continue after the returned rows.
const nextHeader = "Millrace-Next"

// ageHeader holds the age of the rows in a response from standbys, in nanoseconds.
const ageHeader = "Millrace-Age"

// committedHeader holds the committed offset, in the response to a commitRequest with one input. Older versions do not
// send it.
const committedHeader = "Millrace-Committed"

// A rowsRequest asks an instance for rows of the tasks that it owns.
type rowsRequest struct {
	Sub, Store string
	Partitions []int32
	Span       statestore.Span
	Keys       [][]byte   `json:",omitempty"` // if set, only these keys; Span is ignored
	Scans      []*keyScan `json:",omitempty"` // if set, only these scans, each with its own partitions
	Limit      int        `json:",omitempty"` // if above 0, only so many rows; older versions send all
	Watched    bool
	Upgrades   int `json:",omitempty"` // how many upgrades of the store's values the sender can decode
}

// A commitRequest waits until a task has committed its inputs up to the given offsets.
type commitRequest struct {
	Task assign.TaskID
	UpTo []inputOffset
}

type inputOffset struct {
	Partition assign.Partition
	Offset    int64
}

// A problem is the body of an error response.
type problem struct {
	Text      string
	Elsewhere *UnavailableError `json:",omitempty"`
}

// peers is the client for the other instances.
type peers struct {
	self   string // the address of this instance
	client peer.Client
}

func peersOf(app *processor.App) peers {
	self := instance.Of(app)
	return peers{self.Address, self.Peers}
}

// rows requests rows from the instance at addr. If the map next is not nil, rows fills it with the changelog offsets
// from which a watch must continue after these rows.
func (p peers) rows(ctx context.Context, addr string, q rowsRequest, next changelogs) (statestore.RawRows, error) {
	path := rowsPath
	if q.Span.Index != "" {
		path = indexPath
	}
	resp, err := p.post(ctx, addr, path, q)
	if err != nil {
		return nil, err
	}
	if next != nil {
		if err := json.Unmarshal([]byte(resp.Header.Get(nextHeader)), &next); err != nil {
			return nil, errors.Join(fmt.Errorf("instance %s did not report the start offset of the changes: %w", addr, err), resp.Body.Close())
		}
	}
	return newRowReader(resp.Body), nil
}

// watch notifies the instance at addr that some of its tasks are being watched.
func (p peers) watch(ctx context.Context, addr string, tasks []assign.TaskID) error {
	resp, err := p.post(ctx, addr, watchedPath, tasks)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// await waits until a task of the instance at addr has committed an input. It returns the committed offset, or 0 if the
// instance does not report it.
func (p peers) await(ctx context.Context, addr string, id assign.TaskID, upTo inputOffset) (committed int64, err error) {
	resp, err := p.post(ctx, addr, committedPath, commitRequest{id, []inputOffset{upTo}})
	if err != nil {
		return 0, err
	}
	committed, _ = strconv.ParseInt(resp.Header.Get(committedHeader), 10, 64)
	return committed, resp.Body.Close()
}

func (p peers) post(ctx context.Context, addr, path string, what any) (*http.Response, error) {
	req, err := p.client.Request(ctx, addr, path, what)
	if err != nil {
		return nil, err
	}
	resp, err := p.client.HTTP.Do(req)
	switch {
	case ctx.Err() != nil:
		return nil, errors.Join(context.Cause(ctx), closeBody(resp))
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	case resp.StatusCode != http.StatusOK:
		return nil, errors.Join(responseError(addr, resp), resp.Body.Close())
	}
	return resp, nil
}

func closeBody(resp *http.Response) error {
	if resp == nil {
		return nil
	}
	return resp.Body.Close()
}

// responseError converts an error response to an error.
func responseError(addr string, resp *http.Response) error {
	var why problem
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<16))
	if err == nil && json.Unmarshal(text, &why) == nil && why.Elsewhere != nil {
		return why.Elsewhere
	}
	if why.Text == "" {
		why.Text = string(bytes.TrimSpace(text))
	}
	if resp.StatusCode == http.StatusUnauthorized {
		return fmt.Errorf("instance %s rejects this instance's token: all instances need the same token", addr)
	}
	err = fmt.Errorf("instance %s responded with %s: %s", addr, resp.Status, why.Text)
	if resp.StatusCode == http.StatusServiceUnavailable {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return err
}
