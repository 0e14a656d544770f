// SPDX-License-Identifier: Apache-2.0

package running

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/statusline"
)

// imported is the output of "app import --json".
type imported struct {
	Executed bool `json:"executed"`
	Rows     int  `json:"rows"`
	Deleted  int  `json:"deleted"`
	Expired  int  `json:"expired"`
}

// An importer sends a file to a store in batches.
type importer struct {
	*Client
	store, file string
	status      *statusline.Line
}

const (
	batchBytes   = 4 << 20
	maxLineBytes = 16 << 20
)

func newImport(c *Client) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "import STORE FILE", Short: "Put rows from a file of JSON lines into a store", Args: cli.Args(cobra.ExactArgs(2)),
		Long: `Put rows into a store of a running application, whose instances were started with --control.
FILE has the format of "app export"; - is standard input. A row whose value is null is deleted,
and rows that the file does not name stay. The whole file is checked before anything is changed.

The rows are written to the store's changelog. Downstream operators do not receive them.`,
		Example: `  millrace app import totals totals.jsonl
  echo '{"key":"alice","value":null}' | millrace app import totals -`,
		RunE: func(cmd *cobra.Command, args []string) error {
			im := importer{c, args[0], args[1], statusline.New(cmd.ErrOrStderr())}
			result, err := im.run(cmd.Context(), cmd.InOrStdin(), dryRun)
			if im.status.Clear(); err != nil {
				return err
			}
			return c.flags.Print(cmd.OutOrStdout(), result, result.write)
		},
		ValidArgsFunction: c.storeThenFile,
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check the file, and change nothing")
	return cmd
}

// run reads the input twice: first to check it, and then to import it.
func (im importer) run(ctx context.Context, in io.Reader, dryRun bool) (result imported, err error) {
	if im.file != "-" {
		f, err := os.Open(im.file)
		if err != nil {
			return result, cli.Usagef("%v", err)
		}
		defer f.Close()
		in = f
	}
	// The copy makes sure that the checked lines are imported, even if the input is a pipe or changes.
	checked, err := os.CreateTemp("", "millrace-import-*")
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, checked.Close(), os.Remove(checked.Name())) }()
	if result, err = im.send(ctx, io.TeeReader(cli.Text(in), checked), true); err != nil {
		return result, fmt.Errorf("%w; nothing was imported", err)
	}
	if dryRun {
		return result, nil
	}
	if _, err := checked.Seek(0, io.SeekStart); err != nil {
		return result, err
	}
	if result, err = im.send(ctx, checked, false); err != nil {
		return result, fmt.Errorf("%w; some rows may have been imported: run the command again", err)
	}
	result.Executed = true
	return result, nil
}

// send posts all lines. It sends at least one request, so that the store is checked even if there are none.
func (im importer) send(ctx context.Context, in io.Reader, check bool) (total imported, _ error) {
	scanner := bufio.NewScanner(in)
	scanner.Buffer(nil, maxLineBytes)
	for before, read, more := 0, 0, true; more; before = read {
		var batch []byte
		for len(batch) < batchBytes && more {
			if more = scanner.Scan(); more {
				batch, read = append(append(batch, scanner.Bytes()...), '\n'), read+1
			}
		}
		if err := scanner.Err(); err != nil {
			return total, fmt.Errorf("%s:%d: %w", im.file, read+1, err)
		}
		part, err := im.post(ctx, batch, check)
		if p, ok := errors.AsType[*problem](err); ok && p.Line > 0 {
			return total, fmt.Errorf("%s:%d: %s", im.file, before+p.Line, cli.Clean(p.Detail))
		} else if err != nil {
			return total, err
		}
		total.Rows, total.Deleted, total.Expired = total.Rows+part.Rows, total.Deleted+part.Deleted, total.Expired+part.Expired
		if check {
			im.status.Show("checked %d lines", read)
		} else {
			im.status.Show("imported %d lines", read)
		}
	}
	return total, nil
}

func (im importer) post(ctx context.Context, batch []byte, check bool) (result imported, _ error) {
	client, err := im.client(true)
	if err != nil {
		return result, err
	}
	path := fmt.Sprintf("/api/stores/%s/import?check=%t", url.PathEscape(im.store), check)
	body, err := bodyOf(im.sendAs(ctx, client, http.MethodPost, im.base(), path, bytes.NewReader(batch)))
	if err != nil {
		return result, err
	}
	err = errors.Join(json.UnmarshalRead(body, &result), body.Close())
	return result, err
}

func (r imported) write(w io.Writer) error {
	text := fmt.Sprintf("rows put: %d, deleted: %d", r.Rows, r.Deleted)
	if !r.Executed {
		text = fmt.Sprintf("rows to put: %d, to delete: %d; nothing was changed", r.Rows, r.Deleted)
	}
	if r.Expired > 0 {
		text += fmt.Sprintf("; of these, skipped because their windows have expired: %d", r.Expired)
	}
	_, err := fmt.Fprintln(w, text)
	return err
}
