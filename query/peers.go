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

// Where instances ask each other, each by a POST with JSON.
const (
	rowsPath      = "/peers/rows"      // a question; the answer is what a rowWriter writes
	aboutPath     = "/peers/about"     // a question; the answer is a number of rows
	committedPath = "/peers/committed" // a progress; the answer comes when it is made
	watchedPath   = "/peers/watched"   // tasks whose changes somebody follows
)

// nextHeader has the changelogs of an answer to a question with Watched, as JSON.
const nextHeader = "Millrace-Next"

// committedHeader has the offset up to which the input of a progress with one input is committed. Older versions do
// not send it.
const committedHeader = "Millrace-Committed"

// A question is for rows of tasks that the one who is asked has.
type question struct {
	Sub, Store string
	Partitions []int32
	Span       statestore.Span
	Keys       [][]byte   `json:",omitempty"` // only these; Span is not used
	Scans      []*keyScan `json:",omitempty"` // only these, each with its own partitions
	Watched    bool
	Upgrades   int `json:",omitempty"` // of the store's values, that the one who asks can read
}

// A progress is how far a task is to have committed its inputs.
type progress struct {
	Task assign.TaskID
	UpTo []reached
}

type reached struct {
	Partition assign.Partition
	Offset    int64
}

// A problem is an answer that is none.
type problem struct {
	Text      string
	Elsewhere *UnavailableError `json:",omitempty"`
}

// peers are the other instances.
type peers struct {
	self   string // the address of this instance
	client peer.Client
}

func peersOf(app *processor.App) peers {
	self := instance.Of(app)
	return peers{self.Address, self.Peers}
}

// ask asks the instance at an address for rows. next gets what is behind them, if it is not nil.
func (p peers) ask(ctx context.Context, addr string, q question, next changelogs) (statestore.RawRows, error) {
	resp, err := p.post(ctx, addr, rowsPath, q)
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

// watch tells the instance at an address that somebody follows the changes of its tasks.
func (p peers) watch(ctx context.Context, addr string, tasks []assign.TaskID) error {
	resp, err := p.post(ctx, addr, watchedPath, tasks)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// await waits until a task of the instance at an address has committed an input. It returns how far, or 0 if the
// instance does not tell.
func (p peers) await(ctx context.Context, addr string, id assign.TaskID, upTo reached) (committed int64, err error) {
	resp, err := p.post(ctx, addr, committedPath, progress{id, []reached{upTo}})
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
		return nil, errors.Join(refusal(addr, resp), resp.Body.Close())
	}
	return resp, nil
}

func closeBody(resp *http.Response) error {
	if resp == nil {
		return nil
	}
	return resp.Body.Close()
}

// refusal is the error in an answer.
func refusal(addr string, resp *http.Response) error {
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
