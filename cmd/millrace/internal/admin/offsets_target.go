// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

// A target holds the flags that choose the new offsets of a reset. Exactly one of them must be set.
type target struct {
	earliest, latest bool
	datetime         string
	ago              time.Duration
	shift, exact     int64
	file             string

	at       time.Time // from datetime or ago
	fromFile map[topicPartition]int64
	kind     string // name of the flag that is set
}

// targets are the names of the mutually exclusive target flags.
var targets = []string{"to-earliest", "to-latest", "to-datetime", "by-duration", "shift", "to-offset", "from-file"}

func (t *target) add(cmd *cobra.Command) {
	p := cmd.Flags()
	p.BoolVar(&t.earliest, "to-earliest", false, "move to the first record")
	p.BoolVar(&t.latest, "to-latest", false, "move to the end, after the last record")
	p.StringVar(&t.datetime, "to-datetime", "", "move to the first record at or after this `time`: 2006-01-02T15:04:05Z, ms since the epoch")
	p.DurationVar(&t.ago, "by-duration", 0, "move to the first record that is not older than this")
	p.Int64Var(&t.shift, "shift", 0, "move by this many records from the committed offset; a negative number moves back")
	p.Int64Var(&t.exact, "to-offset", 0, "move to this offset")
	p.StringVar(&t.file, "from-file", "", "move to the offsets in a `file` of topic,partition,offset lines")
}

// check determines which target flag is set, and validates it together with the selection.
func (t *target) check(cmd *cobra.Command, s *selection) error {
	if err := t.checkAlone(cmd, ""); err != nil {
		return err
	}
	if t.kind != "from-file" {
		return s.check()
	}
	if s.all || len(s.topics) > 0 {
		return cli.Usagef("--from-file already names the topics")
	}
	return nil
}

// checkAlone determines which target flag is set, and parses its value. Its last argument names the flag to assume if
// none is set. If that name is "", a flag is required.
func (t *target) checkAlone(cmd *cobra.Command, otherwise string) error {
	n := 0
	for _, name := range targets {
		if cmd.Flags().Changed(name) {
			t.kind = name
			n++
		}
	}
	if n == 0 && otherwise != "" {
		t.kind = otherwise
		n++
	}
	if n != 1 {
		return cli.Usagef("want exactly one of --to-earliest, --to-latest, --to-datetime, --by-duration, --shift, --to-offset, --from-file")
	}
	var err error
	switch t.kind {
	case "to-datetime":
		if t.at, err = cli.ParseTime(t.datetime, time.Now()); err != nil {
			return err
		}
	case "by-duration":
		if t.ago < 0 {
			return cli.Usagef("--by-duration %v: must not be negative", t.ago)
		}
		t.at = time.Now().Add(-t.ago)
	case "from-file":
		return t.readFile()
	}
	return nil
}

func (t *target) readFile() error {
	f, err := os.Open(t.file)
	if err != nil {
		return cli.Usagef("--from-file: %v", err)
	}
	defer f.Close()
	if t.fromFile, err = parseOffsets(cli.Text(f)); err != nil {
		return cli.Usagef("--from-file %s: %v", t.file, err)
	}
	return nil
}

// parseOffsets reads lines of topic,partition,offset, as "offsets export" and Kafka's tool write them. It also accepts
// semicolons or tabs as separators, which spreadsheets use.
func parseOffsets(r io.Reader) (map[topicPartition]int64, error) {
	text, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	if !bytes.ContainsRune(text, '\n') { // classic Mac OS line endings
		text = bytes.ReplaceAll(text, []byte{'\r'}, []byte{'\n'})
	}
	rows := csv.NewReader(bytes.NewReader(text))
	rows.FieldsPerRecord = 3
	if first, _, _ := bytes.Cut(text, []byte{'\n'}); !bytes.ContainsRune(first, rows.Comma) {
		if i := bytes.IndexAny(first, ";\t"); i >= 0 {
			rows.Comma = rune(first[i])
		}
	}
	all := make(map[topicPartition]int64)
	for {
		row, err := rows.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		line, _ := rows.FieldPos(0)
		for i := range row {
			row[i] = strings.TrimSpace(row[i])
		}
		partition, err := strconv.ParseUint(row[1], 10, 31)
		if err != nil {
			return nil, fmt.Errorf("line %d: partition %q", line, row[1])
		}
		offset, err := strconv.ParseUint(row[2], 10, 63)
		if err != nil {
			return nil, fmt.Errorf("line %d: offset %q", line, row[2])
		}
		all[topicPartition{Topic: row[0], Partition: int32(partition)}] = int64(offset)
	}
	if len(all) == 0 {
		return nil, errors.New("the file has no offsets")
	}
	return all, nil
}

// listed returns the partitions in --from-file, or nil without that flag.
func (t *target) listed() []topicPartition {
	var all []topicPartition
	for tp := range t.fromFile {
		all = append(all, tp)
	}
	groups.Sort(all)
	return all
}

// offset returns a partition's new offset, which may be outside the log's range. For a reset by time, the parameter
// after is the offset that the broker has found for that time, or -1.
func (t *target) offset(m move, start, end, after int64) (int64, error) {
	switch t.kind {
	case "to-earliest":
		return start, nil
	case "to-latest":
		return end, nil
	case "to-offset":
		return t.exact, nil
	case "shift":
		if m.From < 0 {
			return 0, fmt.Errorf("%s:%d has no committed offset to shift", m.Topic, m.Partition)
		}
		return m.From + t.shift, nil
	case "from-file":
		return t.fromFile[m.topicPartition], nil
	default:
		if after < 0 {
			return end, nil
		}
		return after, nil
	}
}
