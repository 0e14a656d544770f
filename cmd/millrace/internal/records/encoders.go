// SPDX-License-Identifier: Apache-2.0

package records

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/encoding/schemaclient/jsonform"
)

// schemaFlags select the schemas that "produce" encodes with.
type schemaFlags struct {
	registry                cli.Registry
	parts, subject, message string
	rawBytes                bool
}

const rawBytesUsage = `omit the length prefix of data with the Avro schema "bytes", as Confluent's serializers do`

var schemaParts = []string{"value", "key", "both"}

func (s *schemaFlags) add(cmd *cobra.Command) {
	p := cmd.Flags()
	s.registry.Add(p)
	p.StringVar(&s.parts, "schema", "", "`part` of the record to convert from JSON to the latest schema of TOPIC-value or TOPIC-key: value, key or both")
	p.StringVar(&s.subject, "subject", "", "subject of the values (default: TOPIC-value)")
	p.StringVar(&s.message, "message", "", "full `name` of the values' Protobuf message (default: the schema's first message)")
	p.BoolVar(&s.rawBytes, "raw-bytes", false, rawBytesUsage)
	_ = cmd.RegisterFlagCompletionFunc("schema", cobra.FixedCompletions(schemaParts, cobra.ShellCompDirectiveNoFileComp))
}

// encoders returns the encoders for keys and values. An encoder is nil if no schema is selected for it.
func (s *schemaFlags) encoders(cmd *cobra.Command, topic string) (key, value byteType, _ error) {
	switch ofValues := s.parts == "value" || s.parts == "both"; {
	case s.parts != "" && !slices.Contains(schemaParts, s.parts):
		return nil, nil, cli.Usagef("--schema %q: want value, key or both", s.parts)
	case !ofValues && (s.subject != "" || s.message != ""):
		return nil, nil, cli.Usagef("--subject and --message need --schema value or --schema both")
	case s.parts == "" && cmd.Flags().Changed("registry"):
		return nil, nil, cli.Usagef("--registry needs --schema value, key or both")
	case s.parts == "":
		return nil, nil, nil
	}
	client, err := s.registry.Client()
	if err == nil && s.parts != "value" {
		key, err = encoder(cmd.Context(), client, schemaclient.Origin{Subject: topic + "-key", RawBytes: s.rawBytes}, "")
	}
	if err == nil && s.parts != "key" {
		value, err = encoder(cmd.Context(), client, schemaclient.Origin{Subject: cmp.Or(s.subject, topic+"-value"), RawBytes: s.rawBytes}, s.message)
	}
	return key, value, err
}

func encoder(ctx context.Context, client *schemaclient.Client, of schemaclient.Origin, message string) (byteType, error) {
	latest, err := client.Latest(ctx, of.Subject)
	if err != nil {
		return nil, err
	}
	encode, err := jsonform.Writer(latest.Doc, message)
	if err != nil {
		return nil, fmt.Errorf("subject %q: %w", of.Subject, err)
	}
	if of.RawBytes {
		encode = schemaclient.RawEncoder(latest.Doc, encode)
	}
	return func(text []byte) ([]byte, error) { return encode(slices.Clone(latest.Prefix), text) }, nil
}
