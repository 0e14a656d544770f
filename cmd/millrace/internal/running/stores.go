// SPDX-License-Identifier: Apache-2.0

package running

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

type store struct {
	Name      string  `json:"name"`
	Kind      string  `json:"kind"`
	Sub       string  `json:"subTopology"`
	Topology  string  `json:"topology,omitzero"`
	Encodings string  `json:"encodings"`
	Queryable bool    `json:"queryable"`
	Indexes   []index `json:"indexes,omitzero"`
}

type index struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

func newStores(c *Client) *cobra.Command {
	return &cobra.Command{
		Use: "stores", Short: "List the stores of a running application", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := c.stores(cmd.Context())
			if err != nil {
				return err
			}
			return c.flags.Print(cmd.OutOrStdout(), all, func(w io.Writer) error {
				table := cli.NewTable("STORE", "KIND", "SUB-TOPOLOGY", "ENCODINGS", "INDEXES")
				for _, s := range all {
					var indexes []string
					for _, x := range s.Indexes {
						indexes = append(indexes, x.Name)
					}
					table.Row(s.Name, s.Kind, path.Join(s.Topology, s.Sub), s.Encodings, strings.Join(indexes, ","))
				}
				return table.Write(w)
			})
		},
	}
}

func (c *Client) stores(ctx context.Context) ([]store, error) {
	var all []store
	err := c.Get(ctx, "/api/stores", &all)
	return all, err
}

// storeNames completes the name of a store.
func (c *Client) storeNames(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
	all, err := c.stores(cmd.Context())
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	var names []string
	for _, s := range all {
		names = append(names, s.Name)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// A lookup holds the flags of "app query".
type lookup struct {
	index, from, to, prefix, since, until string
	after                                 []string
	limit                                 int
	backward, watch, byEncoding, stale    bool
}

func newQuery(c *Client) *cobra.Command {
	var q lookup
	cmd := &cobra.Command{
		Use: "query STORE [KEY]", Short: "Query a store of a running application", Args: cli.Args(cobra.RangeArgs(1, 2)),
		Long: `Query a store of a running application, on whichever instance holds the key. Each row is printed
as one tab-separated line: key, window (if any) and value. With --json each row is an object.

Write keys as text, and struct keys as JSON.`,
		Example: `  millrace app query counts alice
  millrace app query counts --prefix a --limit 20
  millrace app query clicks-per-minute alice --since -1h
  millrace app query drivers Oslo --index by-city
  millrace app query counts --watch`,
		RunE: func(cmd *cobra.Command, args []string) error {
			values, err := q.values(args[1:], time.Now())
			if err != nil {
				return err
			}
			return c.query(cmd.Context(), "/api/stores/"+url.PathEscape(args[0]), values, q.watch, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
		ValidArgsFunction: cli.First(c.storeNames),
	}
	p := cmd.Flags()
	p.StringVar(&q.index, "index", "", "select and order rows by the secondary index with this `name`; KEY, --from, --to and --prefix are then its values")
	p.BoolVar(&q.stale, "stale", false, "accept older rows from standbys if their owner does not respond, and report their age")
	p.StringVar(&q.from, "from", "", "first `key` of the range")
	p.StringVar(&q.to, "to", "", "last `key` of the range")
	p.StringVar(&q.prefix, "prefix", "", "only keys with this prefix")
	p.StringVar(&q.since, "since", "", "earliest window start, or earliest session end: a `time`, or -1h")
	p.StringVar(&q.until, "until", "", "latest window or session start, in the format of --since")
	p.StringArrayVar(&q.after, "after", nil, "include the effects of the record at `TOPIC:PARTITION:OFFSET`")
	p.IntVarP(&q.limit, "limit", "n", 0, "stop after this many rows; 0: no limit")
	p.BoolVar(&q.backward, "backward", false, "list the rows in reverse order")
	p.BoolVar(&q.byEncoding, "by-encoding", false, "compare keys by their encoded bytes, to page through keys that have no natural order")
	p.BoolVar(&q.watch, "watch", false, "show the rows, and then each change, until interrupted")
	return cmd
}

func (q *lookup) values(key []string, now time.Time) (url.Values, error) {
	v := url.Values{}
	if len(key) > 0 {
		v.Set("key", key[0])
	}
	for name, text := range map[string]string{"index": q.index, "from": q.from, "to": q.to, "prefix": q.prefix} {
		if text != "" {
			v.Set(name, text)
		}
	}
	for name, text := range map[string]string{"since": q.since, "until": q.until} {
		if text == "" {
			continue
		}
		at, err := cli.ParseTime(text, now)
		if err != nil {
			return nil, err
		}
		v.Set(name, strconv.FormatInt(at.UnixMilli(), 10))
	}
	if q.byEncoding {
		v.Set("by", "encoding")
	}
	if q.stale {
		v.Set("stale", "true")
	}
	if len(q.after) > 0 {
		v["after"] = q.after
	}
	switch {
	case q.watch && (q.backward || q.limit != 0):
		return nil, cli.Usagef("--watch cannot be combined with --limit or --backward")
	case q.limit < 0:
		return nil, cli.Usagef("--limit %d: must not be negative", q.limit)
	case q.watch:
		return v, nil
	case q.backward:
		v.Set("order", "backward")
	}
	if q.limit == 0 {
		q.limit = 1<<31 - 1
	}
	v.Set("limit", strconv.Itoa(q.limit))
	return v, nil
}

// A row is a row of a store, or the last line of a response.
type row struct {
	Key    jsontext.Value `json:"key"`
	Window *struct {
		Start int64 `json:"start"`
		End   int64 `json:"end"`
	} `json:"window"`
	Value  jsontext.Value `json:"value"`
	End    bool           `json:"end"`
	Detail string         `json:"detail"`
}

// query prints rows to w as they arrive, and a notice if they are stale.
func (c *Client) query(ctx context.Context, path string, values url.Values, watch bool, w, notices io.Writer) (err error) {
	what := "/rows"
	if watch {
		what = "/watch"
	}
	resp, err := c.respond(ctx, path+what, values)
	if err != nil {
		return err
	}
	body := resp.Body
	defer func() { err = errors.Join(err, body.Close()) }()
	if ms, err := strconv.ParseInt(resp.Header.Get("Millrace-Stale-Ms"), 10, 64); err == nil {
		fmt.Fprintf(notices, "stale: standbys have responded, and may lack the input of the last %s\n", time.Duration(ms)*time.Millisecond)
	}
	if watch {
		err = c.printEvents(body, w)
		if ctx.Err() != nil {
			return nil // an interrupt is the normal way to end --watch
		}
		return err
	}
	ended, rows := false, 0
	err = lines(body, func(line []byte) error {
		var r row
		if err := json.Unmarshal(line, &r); err != nil {
			return err
		}
		switch {
		case r.End:
			ended = true
			return nil
		case r.Detail != "":
			return errors.New(r.Detail)
		}
		rows++
		return c.print(w, line, &r, false)
	})
	switch {
	case err != nil:
		return err
	case !ended:
		return errors.New("the response was cut off")
	case rows == 0 && values.Has("key") && values.Has("index"):
		return fmt.Errorf("no row with %q in index %q", values.Get("key"), values.Get("index"))
	case rows == 0 && values.Has("key"):
		return fmt.Errorf("no row of key %q", values.Get("key"))
	}
	return nil
}

// printEvents prints the rows of server-sent events.
func (c *Client) printEvents(body io.Reader, w io.Writer) error {
	err := events(body, func(event string, data []byte) error {
		if event == "begin" || event == "caught-up" {
			return nil
		}
		var r row
		if err := json.Unmarshal(data, &r); err != nil {
			return err
		}
		if event == "problem" {
			return errors.New(r.Detail)
		}
		return c.print(w, data, &r, event == "delete")
	})
	if err == nil {
		err = errors.New("the application has ended the response")
	}
	return err
}

func (c *Client) print(w io.Writer, line []byte, r *row, deleted bool) error {
	if c.flags.JSON {
		_, err := fmt.Fprintf(w, "%s\n", line)
		return err
	}
	text := plain(r.Key)
	if r.Window != nil {
		text += "\t" + at(r.Window.Start) + "/" + at(r.Window.End)
	}
	if text += "\t"; deleted {
		text += "(deleted)"
	} else {
		text += plain(r.Value)
	}
	_, err := fmt.Fprintln(w, text)
	return err
}

func at(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.999Z") }

// plain formats a JSON value, without the quotes if it is a string.
func plain(v jsontext.Value) string {
	var s string
	if json.Unmarshal(v, &s) == nil && v.Kind() == '"' {
		return cli.Clean(s)
	}
	return cli.Clean(string(v))
}
