// SPDX-License-Identifier: Apache-2.0

// Package formats reads and writes files of records in the formats lines, CSV and JSON, including the variants that
// people and programs commonly produce. The file and S3 connectors and file runs share it.
//
// A [Reader] sends a file's records from a [Position], and detects changes to the text before that position. It guesses
// only where a wrong guess loses no data: a cell that may or may not be a number stays text.
package formats

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/text/encoding/htmlindex"

	"github.com/millrace/millrace/connect/fileopt"
)

// The formats.
const (
	Auto  = "auto"
	Lines = "lines"
	CSV   = "csv"
	JSONL = "jsonl" // one value per line
	JSON  = "json"  // the elements of an array, or values that may span lines
)

// The values of the option "replaced.files".
const (
	Stop    = "stop"
	Resume  = "resume"
	Restart = "restart"
)

// Check validates the options for a format.
func Check(format string, o fileopt.Reading) error {
	var errs []error
	if _, err := htmlindex.Get(cmp.Or(o.Encoding, "utf-8")); err != nil {
		errs = append(errs, fmt.Errorf("encoding: %q is unknown: try a name such as utf-8, windows-1250 or shift_jis", o.Encoding))
	}
	if _, err := ParseSeparator(o.Separator); err != nil {
		errs = append(errs, err)
	}
	if o.HeaderLine < 0 {
		errs = append(errs, fmt.Errorf("csv.header.line: %d is not a line number: the first line is 1", o.HeaderLine))
	}
	if format == Lines && len(o.Key) > 0 {
		errs = append(errs, errors.New("key: the format lines has no columns"))
	}
	return errors.Join(errs...)
}

// ParseSeparator returns the character that the option "csv.separator" names, or 0 for "".
func ParseSeparator(text string) (byte, error) {
	switch {
	case text == "":
		return 0, nil
	case text == `\t` || strings.EqualFold(text, "tab"):
		return '\t', nil
	case len(text) == 1 && text[0] < 0x80 && !strings.Contains("\x00\"\r\n", text):
		return text[0], nil
	}
	return 0, fmt.Errorf("csv.separator: %q is neither tab nor one ASCII character other than a quote or a line end", text)
}

// Of returns format, or for [Auto] the format implied by the file name. The last known extension wins, so
// orders.csv.1.gz is CSV.
func Of(format, name string) string {
	if format != Auto {
		return format
	}
	base := path.Base(strings.ReplaceAll(strings.ToLower(name), `\`, "/"))
	for _, ending := range slices.Backward(strings.Split(base, ".")[1:]) {
		switch ending, _, _ = strings.Cut(ending, "-"); ending {
		case "csv", "tsv":
			return CSV
		case "jsonl", "ndjson":
			return JSONL
		case "json":
			return JSON
		case "log", "txt":
			return Lines
		}
	}
	return Lines
}

// Temporary reports whether a name belongs to a hidden file, or to a temporary file of an editor or a download.
func Temporary(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "~$") || strings.HasSuffix(name, "~") ||
		slices.Contains([]string{".tmp", ".part", ".partial", ".filepart", ".crdownload", ".swp"}, path.Ext(name)) ||
		name == "Thumbs.db" || name == "desktop.ini"
}
