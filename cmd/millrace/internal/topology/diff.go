// SPDX-License-Identifier: Apache-2.0

// Package topology implements "millrace topology diff", which compares the topologies of two versions of a program.
package topology

import (
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
	"github.com/millrace/millrace/processor/topodiff"
)

var errLoses = errors.New("the new version would lose state or records, or fail to start")

// New returns "millrace topology".
func New() *cobra.Command {
	f := new(cli.Flags)
	from := loader{f, running.New(f)}
	diff := &cobra.Command{
		Use: "diff OLD NEW", Short: "Show how a new version of a program affects state and topics", Args: cli.Args(cobra.ExactArgs(2)),
		Long: `Show how a new version of a program affects state and topics. Nothing is changed.

OLD and NEW can each be a file with the program's --describe=json output, the program
itself, which is then run with that flag, or the HTTP address of a running instance.

Exit codes: 0 nothing is lost, 1 something would be lost or the new version would not start,
2 invalid command line, OLD or NEW, 3 an instance does not respond.`,
		Example: "  millrace topology diff deployed.json ./shop\n  millrace topology diff shop-0:8092 ./shop --json",
		RunE: func(cmd *cobra.Command, args []string) error {
			old, err := from.load(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			now, err := from.load(cmd.Context(), args[1])
			if err != nil {
				return err
			}
			report := topodiff.Compare(old, now)
			if err := write(cmd.OutOrStdout(), report, f.JSON); err != nil || !report.Loses {
				return err
			}
			return errLoses
		},
	}
	diff.Flags().BoolVar(&f.JSON, "json", false, "print JSON")
	diff.Flags().DurationVar(&f.Timeout, "timeout", 30*time.Second, "how long to wait for a program or an instance")
	from.client.AddAccess(diff)
	return cli.Group("topology", "Compare versions of a program", diff)
}

func write(w io.Writer, r *topodiff.Report, asJSON bool) error {
	if asJSON {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(r)
	}
	_, err := io.WriteString(w, r.String())
	return err
}
