// SPDX-License-Identifier: Apache-2.0

package sqlcmd

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
	"github.com/millrace/millrace/cmd/millrace/internal/storesql"
)

// A Page is the server side of the console's SQL page.
type Page struct {
	client  *running.Client
	flags   *cobra.Command // holds the client's flags
	limits  storesql.Limits
	db      *storesql.DB
	session *running.Session
}

// NewPage adds the flags of the SQL page to the command "millrace console", which has --http-token already.
func NewPage(console *cobra.Command) *Page {
	p := &Page{client: running.New(new(cli.Flags)), flags: new(cobra.Command)}
	p.client.Add(p.flags)
	addLimits(p.flags.Flags(), &p.limits)
	address := p.flags.Flag("http")
	address.DefValue, address.Usage = "", "`host:port` of an application's instance, which adds the SQL page"
	_ = address.Value.Set("") // $MILLRACE_HTTP alone must not publish the stores
	console.Flags().AddFlagSet(p.flags.Flags())
	return p
}

// Open reports whether the flags name an application. If so, the page must be closed. The application gets the
// console's own token, so that nobody reads its stores without knowing that token.
func (p *Page) Open(token string) (ok bool, err error) {
	if p.flags.Flag("http").Value.String() == "" {
		return false, nil
	}
	if err := p.flags.Flags().Set("http-token", token); err != nil {
		return false, err
	}
	if env := os.Getenv("MILLRACE_HTTP_TOKEN"); token == "" && env != "" {
		return false, cli.Usagef("--http-token is empty, so anyone could read the stores with the token in $MILLRACE_HTTP_TOKEN")
	}
	p.db, p.session, err = open(p.client, p.limits)
	return err == nil, err
}

// Close closes the connections to the application.
func (p *Page) Close() { p.session.Close() }

// What a response holds of a result at most, except for the row that crosses the size.
const (
	pageRows  = 1000
	pageBytes = 4 << 20
)

// sendTime is how long a browser may take to receive a response.
const sendTime = time.Minute

// ServeHTTP runs the statement of a POST request.
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Statement string `json:"statement"`
	}
	if err := json.UnmarshalRead(http.MaxBytesReader(w, r.Body, 2*storesql.MaxStatementBytes), &request); err != nil {
		fail(w, http.StatusBadRequest, "bad-request", fmt.Errorf(`want {"statement": "..."}: %w`, err))
		return
	}
	// The statement has a time limit of its own. Not every server supports deadlines.
	deadlines := http.NewResponseController(w)
	_, _ = deadlines.SetReadDeadline(time.Time{}), deadlines.SetWriteDeadline(time.Time{})
	result, err := execute(r.Context(), p.db, request.Statement)
	_ = deadlines.SetWriteDeadline(time.Now().Add(sendTime))
	_, limit := errors.AsType[*storesql.LimitError](err)
	_, invalid := errors.AsType[*storesql.StatementError](err)
	_, command := errors.AsType[*commandError](err)
	switch {
	case limit:
		fail(w, http.StatusUnprocessableEntity, "limit", err)
	case invalid, command:
		fail(w, http.StatusBadRequest, "bad-request", err)
	case err != nil:
		fail(w, http.StatusBadGateway, "failed", err)
	default:
		respond(w, http.StatusOK, "application/json", responseOf(result))
	}
}

// A response has the first rows of a result.
type response struct {
	Columns []string           `json:"columns"`
	Rows    [][]jsontext.Value `json:"rows"`
	Total   int                `json:"total"`
}

func responseOf(result *storesql.Result) response {
	r, size := response{Columns: result.Columns, Total: len(result.Rows)}, 0
	for _, row := range result.Rows {
		if len(r.Rows) == pageRows || size > pageBytes {
			break
		}
		cells := make([]jsontext.Value, len(row))
		for i, v := range row {
			cells[i] = appendJSON(nil, v)
			size += len(cells[i])
		}
		r.Rows = append(r.Rows, cells)
	}
	return r
}

// A problem is an error in the format of the console's API.
type problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
}

func fail(w http.ResponseWriter, status int, name string, err error) {
	respond(w, status, "application/problem+json", problem{"urn:millrace:" + name, http.StatusText(status), status, err.Error()})
}

func respond[T problem | response](w http.ResponseWriter, status int, kind string, body T) {
	w.Header().Set("Content-Type", kind)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_ = json.MarshalWrite(w, body, jsontext.AllowInvalidUTF8(true)) // the client may have disconnected
}
