// SPDX-License-Identifier: Apache-2.0

package subjects

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// A file holds the flags that control how a schema file is read.
type file struct {
	language   string
	references []string
}

var (
	languages  = map[string]sr.SchemaType{"avro": sr.TypeAvro, "protobuf": sr.TypeProtobuf, "json": sr.TypeJSON}
	extensions = map[string]string{".proto": "protobuf", ".json": "json"}
)

// maxFile limits a schema file's size. It is larger than any schema that registries accept.
const maxFile = 16 << 20

func (f *file) add(cmd *cobra.Command) *cobra.Command {
	cmd.Args = cli.Args(cobra.ExactArgs(2))
	cmd.Flags().StringVar(&f.language, "type", "", "avro, protobuf or json (default: protobuf for a file *.proto, json for *.json, else avro)")
	cmd.Flags().StringArrayVar(&f.references, "reference", nil, "`NAME=SUBJECT:VERSION` of a schema that this one uses; may be repeated")
	return cmd
}

// read reads standard input for the path "-".
func (f *file) read(in io.Reader, path string) (s sr.Schema, _ error) {
	var known bool
	if s.Type, known = languages[strings.ToLower(cmp.Or(f.language, extensions[filepath.Ext(path)], "avro"))]; !known {
		return s, cli.Usagef("--type %q: want avro, protobuf or json", f.language)
	}
	for _, text := range f.references {
		name, target, _ := strings.Cut(text, "=")
		subject, number, _ := strings.CutLast(target, ":")
		version, err := strconv.Atoi(number)
		if err != nil || name == "" || subject == "" {
			return s, cli.Usagef("--reference %q: want NAME=SUBJECT:VERSION", text)
		}
		s.References = append(s.References, sr.SchemaReference{Name: name, Subject: subject, Version: version})
	}
	if path != "-" {
		opened, err := os.Open(path)
		if err != nil {
			return s, err
		}
		defer opened.Close()
		in = opened
	}
	text, err := io.ReadAll(io.LimitReader(in, maxFile+1))
	if len(text) > maxFile {
		return s, fmt.Errorf("%s: a schema has at most %d MiB", path, maxFile>>20)
	}
	s.Schema = schemaclient.CleanText(string(text))
	return s, err
}

func (f *flags) newRegister() *cobra.Command {
	var given file
	return given.add(&cobra.Command{
		Use: "register SUBJECT FILE", Short: "Register a schema under a subject, unless it is already there; FILE - is standard input",
		Example: "  millrace schemas register orders-value order.avsc\n  millrace schemas register carts-value cart.proto --reference order.proto=orders-value:1",
		RunE: f.run(func(cmd *cobra.Command, client *sr.Client, args []string) error {
			schema, err := given.read(cmd.InOrStdin(), args[1])
			if err != nil {
				return err
			}
			s, err := client.CreateSchema(cmd.Context(), args[0], schema)
			if err != nil {
				return err
			}
			return f.output.Print(cmd.OutOrStdout(), summaryOf(s), func(w io.Writer) error {
				_, err := fmt.Fprintf(w, "%s: version %d, id %d\n", cli.Clean(s.Subject), s.Version, s.ID)
				return err
			})
		}),
	})
}

// asRegistered is a special version number for package sr. It checks a schema's compatibility as if the schema were
// being registered.
const asRegistered = -2

func (f *flags) newCheck() *cobra.Command {
	var given file
	return given.add(&cobra.Command{
		Use: "check SUBJECT FILE", Short: "Check whether a schema is compatible with a subject; the exit code is 1 if not",
		Example: "  millrace schemas check orders-value order.avsc",
		RunE: f.run(func(cmd *cobra.Command, client *sr.Client, args []string) error {
			schema, err := given.read(cmd.InOrStdin(), args[1])
			if err != nil {
				return err
			}
			result, err := client.CheckCompatibility(sr.WithParams(cmd.Context(), sr.Verbose), args[0], asRegistered, schema)
			if err != nil {
				return err
			}
			err = f.output.Print(cmd.OutOrStdout(), result, func(w io.Writer) (err error) {
				if result.Is {
					_, err = fmt.Fprintln(w, "compatible")
				}
				for i := 0; i < len(result.Messages) && err == nil; i++ {
					_, err = fmt.Fprintln(w, cli.Clean(result.Messages[i]))
				}
				return err
			})
			if err == nil && !result.Is {
				err = fmt.Errorf("the schema is not compatible with subject %q", args[0])
			}
			return err
		}),
	})
}
