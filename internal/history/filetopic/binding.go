// SPDX-License-Identifier: Apache-2.0

// Package filetopic loads files into the input topics of a topology, and writes its output topics to files.
//
// Between the two, a record is a row: a JSON object with the fields of its value, and with the columns __key,
// __timestamp and __tombstone, as the file and S3 sinks write them. Package formats translates between rows and files.
// Both directions sort the records, so the results depend neither on the order of the rows nor on timing.
package filetopic

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect/fileopt"
	"github.com/millrace/millrace/internal/app/options"
	"github.com/millrace/millrace/internal/app/suggest"
	"github.com/millrace/millrace/internal/encoding/formats"
)

// The columns that are not part of a value.
const (
	keyColumn       = "__key"
	timeColumn      = "__timestamp"
	tombstoneColumn = "__tombstone"
	bytesColumn     = "$bytes" // has the encoded value, if JSON cannot represent it
	valueColumn     = "value"  // has a value that is not an object
)

const (
	none    = "none" // as the name of a column
	stdio   = "-"    // as a path
	parquet = "parquet"
)

// A Binding ties a topic to a path.
type Binding struct {
	Topic, Path string
	Options     map[string]string
}

var optionStart = regexp.MustCompile(`,[a-z][a-z.]*=`)

// Parse parses TOPIC=PATH[,OPTION=VALUE...]. A comma that no OPTION= follows belongs to the path or the value.
func Parse(text string) (Binding, error) {
	b := Binding{Options: map[string]string{}}
	for _, at := range slices.Backward(optionStart.FindAllStringIndex(text, -1)) {
		name := text[at[0]+1 : at[1]-1]
		if _, twice := b.Options[name]; twice {
			return b, fmt.Errorf("the option %s is given twice", name)
		}
		b.Options[name], text = text[at[1]:], text[:at[0]]
	}
	if b.Topic, b.Path, _ = strings.Cut(text, "="); b.Topic == "" || b.Path == "" {
		return b, errors.New("want TOPIC=PATH, as in orders=orders.csv,key=customer")
	}
	return b, nil
}

type inputOptions struct {
	fileopt.Reading
	Format     string `connect:"format" default:"auto" oneof:"auto,csv,jsonl,json,lines,parquet"`
	Value      string `connect:"value"`
	Time       string `connect:"time"`
	TimeFormat string `connect:"time.format"`
	TimeZone   string `connect:"time.zone"`
	Order      string `connect:"order" default:"time" oneof:"time,file"`
	Missing    string `connect:"missing" default:"error" oneof:"error,zero"`
	Formulas   bool   `connect:"csv.formulas"`
}

// Check implements the check of [options.Decode].
func (o inputOptions) Check() error { return formats.Check(formats.Auto, o.Reading) }

type outputOptions struct {
	Format    string `connect:"format" default:"auto" oneof:"auto,csv,jsonl,json,lines,parquet"`
	Key       string `connect:"key"`
	Time      string `connect:"time"`
	Rows      string `connect:"rows" oneof:"all,latest"`
	Separator string `connect:"csv.separator"`
	Formulas  bool   `connect:"csv.formulas"`
}

// Check implements the check of [options.Decode].
func (o outputOptions) Check() error {
	_, err := formats.ParseSeparator(o.Separator)
	return err
}

// optionsOf decodes the options of a binding.
func optionsOf[T inputOptions | outputOptions](b Binding) (o T, _ error) {
	var names []string
	for _, known := range options.Of(o) {
		names = append(names, known.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(b.Options)) {
		switch {
		case !slices.Contains(names, name):
			return o, unknown("option", name, "the options are", names)
		case b.Options[name] == "":
			return o, fmt.Errorf("the option %s has no value", name)
		}
	}
	decoded, problems := options.Decode(o, b.Options)
	return decoded.(T), problems.Err()
}

// unknown returns the error for a name that is not among the known ones.
func unknown(what, name, these string, known []string) error {
	hint := ""
	if near := suggest.Of(name, known); near != "" {
		hint = " (did you mean " + near + "?)"
	}
	return fmt.Errorf("there is no %s %q%s: %s %s", what, name, hint, these, strings.Join(known, ", "))
}
