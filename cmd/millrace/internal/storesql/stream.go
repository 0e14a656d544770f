// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"bufio"
	"bytes"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"math"
	"net/url"
	"strconv"
)

// A stream reads the rows of a response.
type stream struct {
	table *virtualTable
	body  io.ReadCloser
	lines *bufio.Scanner
	rows  int
	ended bool
}

// path returns the path of the store in the API.
func (t *Table) path() string { return "/api/stores/" + url.PathEscape(t.store.Name) }

// request starts a read. The caller closes the stream.
func (t *virtualTable) request(which selection) (*stream, error) {
	s := t.statement
	path := t.path() + "/rows?limit=" + strconv.Itoa(min(s.budget.rowsLeft(), math.MaxInt32-2)+1)
	if which != "" {
		path += "&" + string(which)
	}
	body, err := s.api.Open(s.ctx, path)
	if err != nil {
		return nil, t.readError(err)
	}
	t.reads.cost += requestCost
	t.reads.requests++
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, min(max(s.budget.free(), bufio.MaxScanTokenSize), math.MaxInt32))
	return &stream{table: t, body: body, lines: lines}, nil
}

func (t *Table) readError(err error) error {
	return fmt.Errorf("read table %s: %w", Identifier(t.Name), err)
}

// rejected reports whether the application has rejected a selection, such as a key that is not of the store's type.
func rejected(err error) bool {
	e, ok := errors.AsType[interface {
		error
		BadRequest() bool
	}](err)
	return ok && e.BadRequest()
}

// next returns a row's line, which is valid until the next call. It returns nil only after a complete response.
func (s *stream) next() ([]byte, error) {
	budget := &s.table.statement.budget
	if !s.lines.Scan() {
		err := s.lines.Err()
		if errors.Is(err, bufio.ErrTooLong) {
			return nil, budget.limits.tooMuchMemory()
		}
		return nil, s.cutOff(err)
	}
	line := s.lines.Bytes()
	if err := s.lines.Err(); err != nil && !bytes.HasSuffix(line, []byte("}")) {
		return nil, s.cutOff(err)
	}
	if !bytes.HasPrefix(line, []byte(`{"key":`)) {
		return nil, s.end(line)
	}
	if budget.rowsLeft() <= 0 {
		return nil, budget.limits.tooManyRows()
	}
	s.rows++
	budget.rows++
	s.table.reads.cost++
	return line, nil
}

func (s *stream) cutOff(err error) error {
	if err == nil {
		err = io.ErrUnexpectedEOF
	}
	return s.table.readError(fmt.Errorf("the response was cut off: %w", err))
}

// end checks the last line of a response.
func (s *stream) end(line []byte) error {
	var last struct {
		End    bool   `json:"end"`
		Rows   int    `json:"rows"`
		More   bool   `json:"more"`
		Detail string `json:"detail"`
	}
	switch err := json.Unmarshal(line, &last); {
	case err != nil:
		return s.cutOff(err)
	case last.Detail != "":
		return s.table.readError(errors.New(last.Detail))
	case !last.End || last.More || last.Rows != s.rows:
		return s.cutOff(fmt.Errorf("it ends with %.100s after %d rows", line, s.rows))
	}
	s.ended = true
	s.lines.Scan() // the connection is reused only if the body is read to its end
	return nil
}

// abandonCost is the cost of a response that is closed early, in rows. The application has filled the network's
// buffers, and the connection is lost.
const abandonCost = 2000

func (s *stream) close() {
	if !s.ended {
		s.table.reads.cost += abandonCost
	}
	_ = s.body.Close() // it was only read
}
