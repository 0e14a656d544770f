// SPDX-License-Identifier: Apache-2.0

package running

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// An Overview is an application's report on its instances.
type Overview struct {
	Instances []Instance `json:"instances"`
	Silent    []Silent   `json:"silent"`
}

// A Silent is an instance that does not respond.
type Silent struct {
	Instance string `json:"instance"`
	Address  string `json:"address"`
	Error    string `json:"error"`
}

// An Instance is the status of one instance of an application.
type Instance struct {
	Application string      `json:"application"`
	Instance    string      `json:"instance"`
	Address     string      `json:"address"`
	State       string      `json:"state"`
	Time        int64       `json:"time"`
	Paused      bool        `json:"paused"`
	Error       string      `json:"error"`
	Stall       string      `json:"stall"`
	Topology    string      `json:"topology"`
	Misplaced   int64       `json:"misplaced"`
	DeadLetters []string    `json:"deadLetters"`
	Records     int64       `json:"records"`
	Lag         int64       `json:"lag"`
	Tasks       []Task      `json:"tasks"`
	Watermarks  []Watermark `json:"watermarks"`
	Steps       []struct {
		Place     string `json:"place"`
		Watermark int64  `json:"watermark"`
		Dropped   []struct {
			Reason string `json:"reason"`
			Failed bool   `json:"failed"`
			Count  int64  `json:"count"`
		} `json:"dropped"`
	} `json:"steps"`
}

// A Watermark is the event time that all writers of a repartition topic have reached.
type Watermark struct {
	Topic  string `json:"topic"`
	Time   int64  `json:"time"`
	HeldBy string `json:"heldBy"`
	Since  int64  `json:"since"`
}

// Stalled returns how long one of the instance's watermarks has not moved.
func (i *Instance) Stalled(w Watermark) time.Duration {
	return (time.Duration(max(i.Time-w.Since, 0)) * time.Millisecond).Truncate(time.Second)
}

// A Task is a task of an Instance.
type Task struct {
	Sub        string `json:"subTopology"`
	Partition  int32  `json:"partition"`
	Running    bool   `json:"running"`
	Records    int64  `json:"records"`
	Lag        int64  `json:"lag"`
	StreamTime int64  `json:"streamTime"`
	Restored   int64  `json:"restored"`
	ToRestore  int64  `json:"toRestore"`
	State      int64  `json:"stateBytes"`
}

func (t *Task) state() string {
	switch {
	case t.Running:
		return "running"
	case t.ToRestore > t.Restored:
		return fmt.Sprintf("restoring %d of %d", t.Restored, t.ToRestore)
	}
	return "starting"
}

func newStatus(c *Client) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the instances of a running application, their tasks and lag", Args: cli.Args(cobra.NoArgs),
		Example: "  millrace app status --http 127.0.0.1:8092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var all jsontext.Value
			if err := c.Get(cmd.Context(), "/api/app", &all); err != nil {
				return err
			}
			var o Overview
			if err := json.Unmarshal(all, &o); err != nil {
				return err
			}
			return c.flags.Print(cmd.OutOrStdout(), rawJSON(all), o.write)
		},
	}
}

// rawJSON is already encoded JSON that package encoding/json passes through.
type rawJSON []byte

// MarshalJSON implements json.Marshaler.
func (r rawJSON) MarshalJSON() ([]byte, error) { return r, nil }

func (o *Overview) write(w io.Writer) error {
	instances := cli.NewTable("ADDRESS", "INSTANCE", "STATE", "#TASKS", "#RECORDS", "#LAG")
	tasks := cli.NewTable("TASK", "INSTANCE", "STATE", "#RECORDS", "#LAG", "STREAM TIME", "#SIZE")
	for _, i := range o.Instances {
		state := i.State
		if i.Paused {
			state = "paused"
		} else if i.Stall != "" {
			state = "stalled"
		}
		instances.Row(i.Address, i.Instance, state, len(i.Tasks), i.Records, i.Lag)
		for _, t := range i.Tasks {
			at := ""
			if t.StreamTime != 0 {
				at = time.UnixMilli(t.StreamTime).Format(time.RFC3339)
			}
			tasks.Row(fmt.Sprintf("%s-%d", t.Sub, t.Partition), cmp.Or(i.Address, i.Instance), t.state(), t.Records, t.Lag, at, cli.Bytes(float64(t.State)))
		}
	}
	errs := []error{instances.Write(w)}
	say := func(format string, args ...any) {
		_, err := fmt.Fprintf(w, format+"\n", args...)
		errs = append(errs, err)
	}
	say("")
	errs = append(errs, tasks.Write(w))
	for _, s := range o.Silent {
		say("\n%s does not answer: %s", cli.Clean(cmp.Or(s.Address, s.Instance)), cli.Clean(s.Error))
	}
	for _, i := range o.Instances {
		if i.Error != "" {
			say("\n%s has failed: %s", i.Address, cli.Clean(i.Error))
		}
		for _, w := range i.Watermarks {
			at := "at its start"
			if w.Time != 0 {
				at = "at " + time.UnixMilli(w.Time).Format(time.RFC3339)
			}
			say("\nrecords of %s wait for the watermark of %s: %s has held it %s for %s", cmp.Or(i.Address, i.Instance), cli.Clean(w.Topic), cli.Clean(w.HeldBy), at, i.Stalled(w))
		}
		for _, s := range i.Steps {
			if s.Watermark != 0 {
				say("\nwatermark at %s: %s, of %s", cmp.Or(i.Address, i.Instance), time.UnixMilli(s.Watermark).Format(time.RFC3339), cli.Clean(s.Place))
			}
			for _, d := range s.Dropped {
				say("\n%s of %s dropped: %s, by %s", cli.Count(d.Count, "record"), cmp.Or(i.Address, i.Instance), cli.Clean(d.Reason), cli.Clean(s.Place))
			}
		}
	}
	return errors.Join(errs...)
}

func newTopology(c *Client) *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use: "topology", Short: "Show the topology of a running application", Args: cli.Args(cobra.NoArgs),
		Example: "  millrace app topology --format mermaid",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var d processor.Description
			if err := c.Get(cmd.Context(), "/api/topology", &d); err != nil {
				return err
			}
			if c.flags.JSON {
				format = "json"
			}
			text, err := d.Format(format)
			if err != nil {
				return cli.Usagef("--format: %v", err)
			}
			_, err = io.WriteString(cmd.OutOrStdout(), text)
			return err
		},
	}
	cmd.Flags().StringVar(&format, "format", "text", "text, mermaid, dot or json")
	_ = cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions(plan.Formats[:], cobra.ShellCompDirectiveNoFileComp))
	return cmd
}
