// SPDX-License-Identifier: Apache-2.0

// Package scaffold implements "millrace new", which writes a service as a Go module. The service is a copy of the
// package in the directory service.
package scaffold

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

var (
	//go:embed service/main.go
	mainFile string
	//go:embed service/main_test.go
	testFile string
)

// A name must be valid as a directory, as the end of a module path, and as an application id. Go rejects the names of
// Windows devices on every system, and takes v2 for a version.
var (
	validName    = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)
	reservedName = regexp.MustCompile(`^(con|prn|aux|nul|com[1-9]|lpt[1-9]|v[0-9]+)$`)
)

// New returns "millrace new".
func New() *cobra.Command {
	var clone string
	cmd := &cobra.Command{
		Use: "new NAME", Short: "Write a service with a test into a new directory", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Write a service with a test into the new directory NAME, as the Go module example.com/NAME.
NAME is also the application id. It has up to 63 lower-case letters, digits and hyphens.

The module uses the Millrace that this command was built from: its release, or else its
clone. The go command must be installed, and fetches the other dependencies.`,
		Example: "  millrace new orders && cd orders && go test && go run .",
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			if err := checkName(name); err != nil {
				return err
			}
			from, err := findSource(clone)
			if err != nil {
				return err
			}
			if err := create(cmd.Context(), name, from); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "created %s, with Millrace %s\n\n  cd %[1]s\n  go test\n  go run .\n", name, from)
			return err
		},
	}
	cmd.Flags().StringVar(&clone, "clone", "", "`directory` of the clone of Millrace that the module uses")
	return cmd
}

func checkName(name string) error {
	switch {
	case !validName.MatchString(name):
		return cli.Usagef("%q is not a valid name: use up to 63 lower-case letters, digits and inner hyphens, and begin with a letter", name)
	case reservedName.MatchString(name):
		return cli.Usagef("%q is not a valid name: Go reserves it in module paths", name)
	}
	return nil
}

// create writes the module into a new directory. After a failure, it removes that directory.
func create(ctx context.Context, name string, from source) error {
	if err := os.Mkdir(name, 0o777); errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: choose another name", name)
	} else if err != nil {
		return err
	}
	if err := fill(ctx, name, from); err != nil {
		return errors.Join(cmp.Or(ctx.Err(), err), os.RemoveAll(name))
	}
	return nil
}

func fill(ctx context.Context, name string, from source) error {
	adapt := strings.NewReplacer(
		"// SPDX-License-Identifier: Apache-2.0\n\n", "",
		`NewTopology("service")`, "NewTopology("+strconv.Quote(name)+")")
	sums, err := from.checksums()
	if err != nil {
		return err
	}
	for file, text := range map[string]string{
		"main.go": adapt.Replace(mainFile), "main_test.go": adapt.Replace(testFile),
		".gitignore": "/" + name + "\n/millrace-data/\n", "go.sum": sums,
	} {
		if err := os.WriteFile(filepath.Join(name, file), []byte(text), 0o666); err != nil {
			return err
		}
	}
	for _, args := range [][]string{{"init", "example.com/" + name}, from.edit(), {"tidy"}} {
		cmd := exec.CommandContext(ctx, "go", append([]string{"mod"}, args...)...)
		cmd.Dir = name
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("go mod %s: %w\n%s", args[0], err, strings.TrimSpace(string(out)))
		}
	}
	return nil
}
