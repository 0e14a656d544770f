// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/connect"
)

// onlyConnector is the value of --reset-offsets when the flag is given without a value.
const onlyConnector = "all"

// An offset is a connector's position in a topic partition, or in one part of an external source, such as one file.
type offset struct {
	Connector string          `json:"connector"`
	Part      json.RawMessage `json:"part"`
	Position  json.RawMessage `json:"position"`
}

// showOffsets prints the offsets of the pipeline's connectors.
func (p *pipeline) showOffsets(ctx context.Context, s *session, cfg connect.Config) error {
	store, err := connect.OpenOffsets(ctx, cfg)
	if err != nil {
		return err
	}
	defer store.Close()
	all := []offset{}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(cfg.Connectors))) { // the source first
		o, err := store.Offsets(ctx, name)
		if err != nil {
			return err
		}
		for _, part := range slices.Sorted(maps.Keys(o.Source)) {
			all = append(all, offset{name, []byte(part), o.Source[part]})
		}
		for _, at := range slices.SortedFunc(maps.Keys(o.Sink), func(a, b connect.Partition) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
		}) {
			part := connect.PartOf("partition", fmt.Sprintf("%s:%d", at.Topic, at.Number))
			all = append(all, offset{name, []byte(part), fmt.Appendf(nil, `{"offset":%d}`, o.Sink[at])})
		}
	}
	return s.flags.Print(s.out, all, func(w io.Writer) error {
		if len(all) == 0 {
			_, err := fmt.Fprintln(w, p.name, "has no offsets")
			return err
		}
		table := cli.NewTable("CONNECTOR", "PART", "POSITION")
		for _, o := range all {
			table.Row(o.Connector, string(o.Part), string(o.Position))
		}
		return table.Write(w)
	})
}

// toReset parses a value of --reset-offsets. It returns the connector, and the part of its source if one is named.
func (p *pipeline) toReset(which string) (name string, part connect.Part, _ error) {
	if strings.HasPrefix(which, "{") {
		var fields map[string]json.RawMessage
		if err := json.Unmarshal([]byte(which), &fields); err != nil {
			return "", "", fmt.Errorf("--reset-offsets: the part is not a JSON object: %w", err)
		}
		text, _ := json.Marshal(fields) // cannot fail; sorts the keys
		which, part = "source", connect.Part(text)
	}
	switch two := !p.source.isTopic() && !p.sink.isTopic(); {
	case two && (which == "source" || which == "sink"):
		return p.name + "-" + which, part, nil
	case two:
		return "", "", fmt.Errorf("--reset-offsets=source sends all records to the topic of %s again, and --reset-offsets=sink writes that topic's records to the sink again: choose one", p.name)
	case which == onlyConnector, which == "source" && p.sink.isTopic(), which == "sink" && !p.sink.isTopic():
		return p.name, part, nil
	}
	return "", "", fmt.Errorf("--reset-offsets: %s has no offsets of a %s: give the flag without a value", p.name, which)
}

// resetOffsets deletes the offsets of one of the pipeline's connectors, or of one source part, so that the connector or
// the part starts over.
func (p *pipeline) resetOffsets(ctx context.Context, s *session, cfg connect.Config) error {
	name, part, _ := p.toReset(s.reset) // the value was validated at the start
	store, err := connect.OpenOffsets(ctx, cfg)
	if err != nil {
		return err
	}
	defer store.Close()
	had, err := store.Offsets(ctx, name)
	count := len(had.Source) + len(had.Sink)
	switch {
	case err != nil:
	case part == "":
		err = store.Reset(ctx, name)
	case had.Source[part] == nil:
		err = fmt.Errorf("it has no part %s: see --show-offsets", part)
	default:
		count, err = 1, store.Alter(ctx, name, connect.Offsets{Source: map[connect.Part][]byte{part: nil}})
	}
	if err != nil {
		return fmt.Errorf("reset the offsets of %s: %w", name, err)
	}
	done := struct {
		Connector string `json:"connector"`
		Reset     int    `json:"reset"`
	}{name, count}
	return s.flags.Print(s.out, done, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, "reset", cli.Count(count, "offset"), "of", name)
		return err
	})
}
