// SPDX-License-Identifier: Apache-2.0

package running

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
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
	Orphans   []Orphan   `json:"orphans"`
	// LagError says why some lags are only lower bounds.
	LagError string `json:"lagError"`
}

// An Orphan is a task without an owner that responds.
type Orphan struct {
	Sub        string `json:"subTopology"`
	Partition  int32  `json:"partition"`
	Owner      string `json:"owner"`
	Lag        int64  `json:"lag"`
	LagUnknown bool   `json:"lagUnknown"`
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
		Late      int64  `json:"late"`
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
	LagUnknown bool   `json:"lagUnknown"`
	StreamTime int64  `json:"streamTime"`
	Restored   int64  `json:"restored"`
	ToRestore  int64  `json:"toRestore"`
	State      int64  `json:"stateBytes"`
}

func (t *Task) state() string {
	switch {
	case t.Running && t.LagUnknown:
		return "input unreachable"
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

// lagText formats a lag, which may be only a lower bound.
func lagText(lag int64, unknown bool) string {
	switch {
	case !unknown:
		return strconv.FormatInt(lag, 10)
	case lag == 0:
		return "unknown"
	}
	return ">=" + strconv.FormatInt(lag, 10)
}

// orphansOf returns the number and the total lag of the orphans that match.
func (o *Overview) orphansOf(match func(Orphan) bool) (tasks int, lag string) {
	sum, unknown := int64(0), false
	for _, t := range o.Orphans {
		if match(t) {
			tasks, sum, unknown = tasks+1, sum+t.Lag, unknown || t.LagUnknown
		}
	}
	return tasks, lagText(sum, unknown)
}

// tables returns all instances and all tasks, including those that do not respond.
func (o *Overview) tables() (instances, tasks *cli.Table) {
	instances = cli.NewTable("ADDRESS", "INSTANCE", "STATE", "#TASKS", "#RECORDS", "#LAG")
	tasks = cli.NewTable("TASK", "INSTANCE", "STATE", "#RECORDS", "#LAG", "STREAM TIME", "#SIZE")
	for _, i := range o.Instances {
		state := i.State
		if i.Paused {
			state = "paused"
		} else if i.Stall != "" {
			state = "stalled"
		}
		unknown := len(i.Tasks) == 0 && o.LagError != "" || slices.ContainsFunc(i.Tasks, func(t Task) bool { return t.LagUnknown })
		instances.Row(i.Address, i.Instance, state, len(i.Tasks), i.Records, lagText(i.Lag, unknown))
		for _, t := range i.Tasks {
			at := ""
			if t.StreamTime != 0 {
				at = time.UnixMilli(t.StreamTime).Format(time.RFC3339)
			}
			tasks.Row(fmt.Sprintf("%s-%d", t.Sub, t.Partition), cmp.Or(i.Address, i.Instance), t.state(), t.Records, lagText(t.Lag, t.LagUnknown), at, cli.Bytes(float64(t.State)))
		}
	}
	for _, s := range o.Silent {
		if n, lag := o.orphansOf(func(t Orphan) bool { return t.Owner == cmp.Or(s.Address, s.Instance) }); n > 0 {
			instances.Row(s.Address, s.Instance, "no response", n, "", lag)
		} else {
			instances.Row(s.Address, s.Instance, "no response", "", "", "")
		}
	}
	for _, t := range o.Orphans {
		tasks.Row(fmt.Sprintf("%s-%d", t.Sub, t.Partition), t.Owner, "no live owner", "", lagText(t.Lag, t.LagUnknown), "", "")
	}
	return instances, tasks
}

func (o *Overview) write(w io.Writer) error {
	instances, tasks := o.tables()
	errs := []error{instances.Write(w)}
	say := func(format string, args ...any) {
		_, err := fmt.Fprintf(w, format+"\n", args...)
		errs = append(errs, err)
	}
	say("")
	errs = append(errs, tasks.Write(w))
	if n, lag := o.orphansOf(func(Orphan) bool { return true }); n > 0 {
		say("\n%s without a live owner; lag since the last commit: %s", cli.Count(n, "task"), lag)
	}
	if o.LagError != "" {
		say("\nthe lag is incomplete: %s", cli.Clean(o.LagError))
	}
	for _, s := range o.Silent {
		say("\n%s does not answer: %s", cli.Clean(cmp.Or(s.Address, s.Instance)), cli.Clean(s.Error))
	}
	for _, i := range o.Instances {
		if i.Error != "" {
			say("\n%s has failed: %s", i.Address, cli.Clean(i.Error))
		}
		if i.Stall != "" {
			say("\n%s is stalled: %s", cmp.Or(i.Address, i.Instance), cli.Clean(i.Stall))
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
			if s.Late > 0 {
				say("\n%s of %s late: passed to the Late stream, by %s", cli.Count(s.Late, "record"), cmp.Or(i.Address, i.Instance), cli.Clean(s.Place))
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
