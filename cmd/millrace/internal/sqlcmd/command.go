// SPDX-License-Identifier: Apache-2.0

// Package sqlcmd implements "millrace sql", and the API behind the SQL page of "millrace console".
package sqlcmd

import (
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
	"github.com/millrace/millrace/cmd/millrace/internal/storesql"
)

// New returns the command "millrace sql".
func New() *cobra.Command {
	var (
		client        = running.New(new(cli.Flags))
		limits        storesql.Limits
		asCSV, asJSON bool
	)
	cmd := &cobra.Command{
		Use: "sql [STATEMENT]", Short: "Query the stores of a running application with SQL", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Query the stores of a running application with SQLite's SQL. Each store is a read-only table.
Its columns are key, window_start and window_end (if it has windows), value or the fields of the
value, timestamp, and a hidden column for each index.

Without an argument, statements are read from standard input, or from a prompt if that is a
terminal. Each ends with a semicolon.

` + help,
		Example: `  millrace sql 'SELECT key, value FROM counts ORDER BY value DESC LIMIT 10'
  millrace sql --csv 'SELECT * FROM "clicks-per-minute"' > clicks.csv
  millrace sql .schema`,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			s := &shell{out: cmd.OutOrStdout(), write: writeTable}
			switch {
			case asCSV && asJSON:
				return cli.Usagef("give only one of --csv and --json")
			case asCSV:
				s.write = writeCSV
			case asJSON:
				s.write = writeJSON
			}
			db, session, err := open(client, limits)
			if err != nil {
				return err
			}
			defer session.Close()
			s.db = db
			in := cmd.InOrStdin()
			if len(args) == 1 {
				if strings.TrimSpace(args[0]) == "" {
					return cli.Usagef("the statement is empty")
				}
				return s.script(cmd.Context(), strings.NewReader(args[0]))
			}
			if f, ok := in.(*os.File); ok {
				signal.Reset(os.Interrupt, syscall.SIGTERM) // they must end the process, which may be blocked in a read
				if term.IsTerminal(int(f.Fd())) {
					return s.interact(cmd.Context(), f, cmd.ErrOrStderr())
				}
			}
			return s.script(cmd.Context(), cli.Text(in))
		},
	}
	client.Add(cmd)
	addLimits(cmd.Flags(), &limits)
	cmd.Flags().BoolVar(&asCSV, "csv", false, "print CSV, with a header")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print each row as a JSON object on a line")
	return cmd
}

func addLimits(p *pflag.FlagSet, limits *storesql.Limits) {
	p.IntVar(&limits.Rows, "max-rows", 1_000_000, "how many rows an SQL statement may read, and may return")
	p.IntVar(&limits.MemoryMiB, "max-memory", 256, "how many `MiB` of memory an SQL statement may use")
	p.DurationVar(&limits.Time, "max-time", 30*time.Second, "how long an SQL statement may take")
}

// maxMemoryMiB keeps the limit in bytes from overflowing.
const maxMemoryMiB = 1 << 30

// open returns a DB and its session, which the caller closes.
func open(client *running.Client, limits storesql.Limits) (*storesql.DB, *running.Session, error) {
	switch {
	case limits.Rows < 1:
		return nil, nil, cli.Usagef("--max-rows %d: must be above 0", limits.Rows)
	case limits.MemoryMiB < 1 || limits.MemoryMiB > maxMemoryMiB:
		return nil, nil, cli.Usagef("--max-memory %d: want from 1 to %d MiB", limits.MemoryMiB, maxMemoryMiB)
	case limits.Time <= 0:
		return nil, nil, cli.Usagef("--max-time %v: must be above 0", limits.Time)
	}
	session, err := client.Session()
	if err != nil {
		return nil, nil, err
	}
	db, err := storesql.New(session, limits)
	return db, session, err
}
