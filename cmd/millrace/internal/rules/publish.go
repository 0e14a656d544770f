// SPDX-License-Identifier: Apache-2.0

package rules

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
	"github.com/millrace/millrace/internal/dsl/rulebook"
	"github.com/millrace/millrace/internal/sys/backoff"
)

func newPublish(app *application) *cobra.Command {
	c := &change{app: app, rule: rulebook.Rule{Conditions: conditions{}}}
	cmd := &cobra.Command{
		Use: "publish NAME PATTERN", Short: "Add a rule, or a new version of it", Args: cli.Args(cobra.ExactArgs(2)),
		Long: `Add a rule, or a new version of it.

The application at --http checks the rule first. The command then writes it to the topic of
rules at --brokers, and waits until all instances have read it. If the rule is rejected, the
command prints the reason and exits with code 1, and the previous version stays in force.`,
		Example: `  millrace rules publish card-test 'small{3} -> large within 10m'
  millrace rules publish jump 'small -> big within 1h' --condition 'big=event.amount > 500'`,
		RunE: func(cmd *cobra.Command, args []string) error {
			c.rule.Pattern = args[1]
			return c.run(cmd, args[0])
		},
	}
	c.addFlags(cmd)
	conditions(c.rule.Conditions).add(cmd)
	cmd.Flags().StringVar(&c.rule.Description, "description", "", "a `text` that is shown with the rule")
	return cmd
}

func newRemove(app *application) *cobra.Command {
	c := &change{app: app, rule: rulebook.Rule{Off: true}}
	cmd := &cobra.Command{
		Use: "remove NAME", Short: "End a rule; the matches that have begun still finish", Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error { return c.run(cmd, args[0]) },
	}
	c.addFlags(cmd)
	return cmd
}

// A change is a new record for the topic of rules.
type change struct {
	app             *application
	rule            rulebook.Rule
	from, timestamp string
}

func (c *change) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&c.from, "from", "", "the event `time` from which the change holds (default: the record's timestamp)")
	f.StringVar(&c.timestamp, "timestamp", "", "the record's `time`; an earlier one covers a backlog that is not processed yet (default: now)")
	f.Int64Var(&c.rule.Version, "version", 0, "the version, which must be higher than the last (default: one more)")
}

func (c *change) run(cmd *cobra.Command, name string) error {
	record, err := c.record(name, time.Now())
	if err != nil {
		return err
	}
	if record.Topic, err = c.check(cmd.Context(), name, record.Value); err != nil {
		return err
	}
	if err := c.app.write(cmd.Context(), record); err != nil {
		return err
	}
	r, err := c.app.awaitVerdict(cmd.Context(), name, record.Offset)
	if err != nil {
		return fmt.Errorf(`the record is at offset %d of topic %s, but its verdict is unknown, so see "millrace rules list": %w`, record.Offset, record.Topic, err)
	}
	if rejected := r.Rules[0].Rejected; rejected != nil {
		return rejection(name, rejected.Reason)
	}
	for _, s := range r.Silent {
		cmd.PrintErrf("%s does not respond, so its verdict is unknown: %s\n", cli.Clean(cmp.Or(s.Address, s.Instance)), cli.Clean(s.Error))
	}
	return c.app.flags.Print(cmd.OutOrStdout(), r.Rules[0].Latest, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s: %s\n", cli.Clean(name), effect(r.Rules[0].Latest))
		return err
	})
}

func rejection(name, reason string) error {
	return fmt.Errorf("rule %q is rejected: %s", name, cleanLines(reason))
}

// record returns the record without its topic.
func (c *change) record(name string, now time.Time) (r *kgo.Record, err error) {
	r = &kgo.Record{Key: []byte(name)} // without a timestamp, it gets the time at which it is sent
	if c.timestamp != "" {
		if r.Timestamp, err = cli.ParseTime(c.timestamp, now); err != nil {
			return nil, err
		}
	}
	if c.from != "" {
		if c.rule.From, err = cli.ParseTime(c.from, now); err != nil {
			return nil, err
		}
		if c.rule.From.UnixMilli() < cmp.Or(r.Timestamp, now).UnixMilli() {
			return nil, cli.Usagef("--from %s is before the record's timestamp, and would have no effect: to cover earlier events that are not processed yet, pass --timestamp", c.from)
		}
	}
	if r.Value, err = json.Marshal(c.rule, json.Deterministic(true)); err != nil {
		return nil, cli.Usagef("%v", err)
	}
	return r, nil
}

// check asks the application whether it would accept a record, and returns the topic of its rules.
func (c *change) check(ctx context.Context, name string, value []byte) (topic string, _ error) {
	r, err := c.app.report(ctx, name)
	if err != nil {
		return "", err
	}
	if c.rule.Off && len(r.Rules) == 0 {
		return "", fmt.Errorf("there is no rule %q", name)
	}
	err = c.app.client.Post(ctx, "/api/rules/check?"+url.Values{"detection": {r.Name}, "rule": {name}}.Encode(), value)
	if reason, ok := running.Rejection(err); ok {
		err = rejection(name, reason)
	}
	return r.Topic, err
}

// write produces a record, unless the brokers belong to another cluster than the application's.
func (a *application) write(ctx context.Context, record *kgo.Record) error {
	var theirs struct {
		ID string `json:"id"`
	}
	if err := a.client.Get(ctx, "/api/cluster", &theirs); err != nil {
		return err
	}
	return a.flags.Admin(ctx, func(ctx context.Context, admin *kadm.Client, client *kgo.Client) error {
		ours, err := admin.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		if ours.Cluster != theirs.ID {
			return cli.Usagef("--brokers %s is cluster %s, but the application at --http runs on cluster %s", a.flags.Brokers, cli.Clean(ours.Cluster), cli.Clean(theirs.ID))
		}
		if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
			return fmt.Errorf("write to topic %s: %w", record.Topic, err)
		}
		return nil
	})
}

// awaitVerdict returns the report on a rule once all instances that respond have read its record at an offset.
func (a *application) awaitVerdict(ctx context.Context, name string, offset int64) (report, error) {
	ctx, cancel := context.WithTimeout(ctx, a.flags.Timeout)
	defer cancel()
	for {
		switch r, err := a.report(ctx, name); {
		case err != nil:
			return r, err
		case len(r.Rules) == 0:
		case r.Rules[0].Offset > offset:
			return r, errors.New("somebody has changed the rule again")
		case r.Rules[0].Offset == offset && r.Rules[0].Read == r.Instances:
			return r, nil
		}
		if err := backoff.Sleep(ctx, 100*time.Millisecond); err != nil {
			return report{}, fmt.Errorf("not all instances have read it: %w", err)
		}
	}
}
