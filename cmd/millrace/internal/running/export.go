// SPDX-License-Identifier: Apache-2.0

package running

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"io"
	"net/url"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

func newExport(c *Client) *cobra.Command {
	return &cobra.Command{
		Use: "export STORE [FILE]", Short: "Write the rows of a store as JSON lines", Args: cli.Args(cobra.RangeArgs(1, 2)),
		Long: `Write all committed rows of a store of a running application as JSON lines, which "app import"
restores exactly. FILE is replaced only once the export is complete. Default: standard output.`,
		Example: `  millrace app export totals totals.jsonl
  millrace app export totals | grep alice`,
		RunE: func(cmd *cobra.Command, args []string) error {
			export := func(w io.Writer) error { return c.export(cmd.Context(), args[0], w) }
			if len(args) == 1 || args[1] == "-" {
				return export(cmd.OutOrStdout())
			}
			return replaceFile(args[1], export)
		},
		ValidArgsFunction: c.storeThenFile,
	}
}

func (c *Client) storeThenFile(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	return c.storeNames(cmd, args, typed)
}

func (c *Client) export(ctx context.Context, store string, w io.Writer) error {
	body, err := c.open(ctx, "/api/stores/"+url.PathEscape(store)+"/export", nil)
	if err != nil {
		return err
	}
	out, last := bufio.NewWriterSize(w, 64<<10), row{Detail: "the response was cut off"}
	err = lines(body, func(line []byte) error {
		if !bytes.HasPrefix(line, []byte(`{"key":`)) {
			return json.Unmarshal(line, &last)
		}
		_, err := out.Write(append(line, '\n'))
		return err
	})
	if err == nil && !last.End {
		err = errors.New("the export is incomplete: " + last.Detail)
	}
	return errors.Join(err, out.Flush(), body.Close())
}

// replaceFile writes a file under another name, and renames it if fill succeeds. A device or a pipe is written directly.
func replaceFile(name string, fill func(io.Writer) error) error {
	if info, err := os.Lstat(name); err == nil && !info.Mode().IsRegular() {
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_TRUNC, 0)
		if err != nil {
			return err
		}
		return errors.Join(fill(f), f.Close())
	}
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*.part")
	if err != nil {
		return err
	}
	if err = errors.Join(fill(f), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}
