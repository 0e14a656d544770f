// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/rescale"
)

// NewApp returns the command "millrace app". It adds the commands in more to its own subcommands.
func NewApp(f *cli.Flags, more ...*cobra.Command) *cobra.Command {
	cmd := cli.Group("app", "Inspect, reset or rescale a streaming application", append(more, newAppReset(f), newAppRescale(f), newAppRestore(f))...)
	f.Add(cmd)
	return cmd
}

// A reset holds the arguments of "app reset".
type reset struct {
	app           string
	conn          kafkaio.Config
	inputs        []string
	internals     []string
	layout        []string // the topic that describes the internal topics; nil unless the reset deletes it too
	to            target
	state         string
	dryRun, force bool
	allowPartial  bool // --allow-partial-results
}

// An appReport is the output of "app reset --json".
type appReport struct {
	Application string   `json:"application"`
	Executed    bool     `json:"executed"`
	Removed     []string `json:"removedMembers"`
	Offsets     []move   `json:"offsets"`       // of input topics
	Deleted     []string `json:"deletedTopics"` // internal topics
	State       string   `json:"deletedState,omitempty"`
	// Partial lists stores that are rebuilt from part of their input.
	Partial []string `json:"partialStores,omitempty"`
	// From is the event time from which results are sent, and Complete the time from which the input has no gap.
	From     time.Time `json:"resultsFrom,omitzero"`
	Complete time.Time `json:"inputCompleteFrom,omitzero"`
}

func newAppReset(f *cli.Flags) *cobra.Command {
	var r reset
	cmd := &cobra.Command{
		Use: "reset APPLICATION", Short: "Reset an application's offsets and state, to reprocess its input",
		Long: `Reset a stopped streaming application. The committed offsets of its input topics move to
the earliest offsets, unless a flag chooses others. Its internal topics
(APPLICATION-...-changelog and APPLICATION-...-repartition) are deleted with all their state.
Output that it has written to other topics stays. Stores on disk are rebuilt automatically;
--state deletes the stores on this machine immediately.

The reset is rejected while the application's group has members. --force removes them: use it
for instances that have died and whose session has not timed out yet.

With --to-datetime or --by-duration, the application reads its input from the start, to rebuild
its state, and sends only the results from that event time on.

The reset is rejected if windows would be rebuilt from only part of their records, and would
overwrite the complete results. A reset to a time is also rejected if any other store would be.`,
		Example: `  millrace app reset shop --dry-run
  millrace app reset shop --to-datetime 2026-11-01T00:00:00Z --state millrace-data/state
  millrace app reset shop --input-topics orders,users --shift -1000`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.app = args[0]
			if err := r.to.checkAlone(cmd, "to-earliest"); err != nil {
				return err
			}
			return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, cl *kgo.Client) error {
				var err error
				if r.conn, err = f.Link(r.app); err != nil {
					return err
				}
				report, err := r.run(ctx, adm, cl)
				if err != nil {
					return err
				}
				return f.Print(cmd.OutOrStdout(), report, report.write)
			})
		},
		ValidArgsFunction: cli.First(f.Groups()),
	}
	p := cmd.Flags()
	p.StringSliceVar(&r.inputs, "input-topics", nil, "`topics` whose offsets are reset (default: all topics with committed offsets, except internal ones)")
	p.StringSliceVar(&r.internals, "internal-topics", nil, "internal `topics` to delete (default: all of the application's)")
	p.StringVar(&r.state, "state", "", "state `directory` on this machine, <data>/state, from which to delete the application's stores")
	p.BoolVar(&r.dryRun, "dry-run", false, "show what would be done, and change nothing")
	p.BoolVar(&r.force, "force", false, "remove remaining group members, and allow rewinding to before a rescale")
	p.BoolVar(&r.allowPartial, "allow-partial-results", false, "rebuild stores from incomplete input, although partial results may overwrite complete ones")
	_ = cmd.RegisterFlagCompletionFunc("input-topics", f.Topics())
	_ = cmd.MarkFlagDirname("state")
	r.to.add(cmd)
	p.Lookup("to-datetime").Usage = "send results from this event `time` on: 2006-01-02T15:04:05Z, ms since the epoch"
	p.Lookup("by-duration").Usage = "like --to-datetime, for the time this long ago"
	return cmd
}

// run plans and checks the whole reset before it changes anything.
func (r *reset) run(ctx context.Context, adm *kadm.Client, cl *kgo.Client) (*appReport, error) {
	report := &appReport{Application: r.app, Executed: !r.dryRun, Removed: []string{}}
	members, err := membersOf(ctx, cl, r.app)
	if err != nil {
		return nil, err
	}
	if len(members) > 0 && !r.force {
		return nil, fmt.Errorf("application %s has %d members: stop them first, or --force if they have died", r.app, len(members))
	}
	for _, m := range members {
		report.Removed = append(report.Removed, m.Member)
	}
	if report.Deleted, err = r.internalTopics(ctx, adm); err != nil {
		return nil, err
	}
	committed, err := adm.FetchOffsets(ctx, r.app)
	if err != nil {
		return nil, fmt.Errorf("committed offsets: %w", err)
	}
	if report.Offsets, err = r.moves(ctx, adm, committed); err != nil {
		return nil, err
	}
	if err := r.keepWhole(ctx, adm, report, committed); err != nil {
		return nil, err
	}
	cluster, err := clusterID(ctx, adm)
	if err != nil {
		return nil, err
	}
	if r.state != "" {
		if report.State, err = taskstore.RemoveState(r.state, r.app, cluster, true); err != nil {
			return nil, err
		}
	}
	if len(report.Offsets)+len(report.Deleted)+len(members) == 0 && report.State == "" {
		return nil, fmt.Errorf("application %s was not found: it has no committed offsets and no internal topics", r.app)
	}
	if r.dryRun {
		return report, nil
	}
	return report, r.execute(ctx, adm, cl, report, members, committed, cluster)
}

// keepWhole makes sure that no partial result follows from the reset. For a reset to a time, it changes the moves.
func (r *reset) keepWhole(ctx context.Context, adm *kadm.Client, report *appReport, committed kadm.OffsetResponses) error {
	c, err := kafkaio.Open(r.conn)
	if err != nil {
		return err
	}
	defer c.Close()
	topics, err := c.AllTopics(ctx)
	if err != nil {
		return err
	}
	l := new(layout.Layout)
	if err := layout.Load(ctx, c, plan.LayoutTopic(r.app), topics, l); err != nil && !r.allowPartial {
		return fmt.Errorf("read the application's layout: %w; --allow-partial-results resets without it", err)
	}
	if r.rewinds(report.Offsets, committed, topics) {
		return rewinder{r, c, l, topics, committed}.plan(ctx, adm, report)
	}
	if err := r.checkRewind(ctx, report.Offsets); err != nil {
		return err
	}
	return r.checkGaps(ctx, adm, c, report, l, committed)
}

// checkRewind fails if the reset would reprocess input from before an "app rescale", which changed the application's
// partition count. --force skips the check.
func (r *reset) checkRewind(ctx context.Context, moves []move) error {
	if r.force || r.layout == nil {
		return nil
	}
	to := map[kafkaio.Partition]int64{}
	for _, m := range moves {
		to[kafkaio.Partition{Topic: m.Topic, Num: m.Partition}] = m.To
	}
	if err := rescale.CheckRewind(ctx, r.conn, to); err != nil {
		return fmt.Errorf("%w; --force resets anyway", err)
	}
	return nil
}

// execute makes the changes that the report lists. It deletes the local state first, so that a failure halfway cannot
// leave state that does not match the topics.
func (r *reset) execute(ctx context.Context, adm *kadm.Client, cl *kgo.Client, report *appReport, members []groups.Member, committed kadm.OffsetResponses, cluster string) error {
	if err := removeMembers(ctx, cl, r.app, members); err != nil {
		return err
	}
	if r.state != "" {
		if _, err := taskstore.RemoveState(r.state, r.app, cluster, false); err != nil {
			return err
		}
	}
	if err := deleteTopicOffsets(ctx, adm, r.app, report.Deleted, committed); err != nil {
		return err
	}
	if err := dropTopics(ctx, adm, slices.Concat(report.Deleted, r.layout)); err != nil {
		return err
	}
	if len(report.Offsets) == 0 {
		return nil
	}
	return commit(ctx, adm, r.app, report.Offsets)
}

// moves plans the new offsets of the input topics.
func (r *reset) moves(ctx context.Context, adm *kadm.Client, committed kadm.OffsetResponses) ([]move, error) {
	of := r.to.listed()
	if of == nil {
		s := selection{topics: r.inputs, all: len(r.inputs) == 0}
		var err error
		if of, err = s.find(ctx, adm, committed); err != nil {
			return nil, err
		}
	}
	of = slices.DeleteFunc(of, func(tp topicPartition) bool { return isInternal(r.app, tp.Topic) })
	if len(r.inputs) == 0 { // ignore committed offsets of deleted topics
		topics, err := adm.ListTopics(ctx)
		if err != nil {
			return nil, err
		}
		of = slices.DeleteFunc(of, func(tp topicPartition) bool { return !topics.Has(tp.Topic) })
	}
	return r.to.plan(ctx, adm, of, committed)
}

// internalTopics lists the application's internal topics. It skips the topics of other groups with a longer id. For
// example, "shop-eu-counts-changelog" is not a topic of "shop" if a group "shop-eu" exists.
func (r *reset) internalTopics(ctx context.Context, adm *kadm.Client) ([]string, error) {
	topics, err := adm.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	if topics.Has(plan.RescaleTopic(r.app)) {
		return nil, fmt.Errorf("a rescale of application %s is not finished: resume or cancel it with millrace app rescale", r.app)
	}
	groups, err := watchdog.AskAll(ctx, func() (kadm.ListedGroups, error) { return adm.ListGroups(ctx) })
	if err != nil {
		return nil, fmt.Errorf("list groups: %w", err)
	}
	all := []string{}
	for _, topic := range topics.Names() {
		foreign := slices.ContainsFunc(groups.Groups(), func(g string) bool {
			return strings.HasPrefix(g, r.app+"-") && isInternal(g, topic)
		})
		if isInternal(r.app, topic) && !foreign && topic != plan.LayoutTopic(r.app) {
			all = append(all, topic)
		}
	}
	if r.internals == nil {
		if name := plan.LayoutTopic(r.app); topics.Has(name) {
			r.layout = []string{name}
		}
		return all, nil
	}
	for _, topic := range r.internals {
		if !slices.Contains(all, topic) {
			return nil, cli.Usagef("--internal-topics: %s is not an internal topic of application %s", topic, r.app)
		}
	}
	return r.internals, nil
}

// isInternal reports whether topic is named like an internal topic of app. It follows Kafka's StreamsResetter, and also
// matches <app>-replays, the topic that records replayed dead letters.
func isInternal(app, topic string) bool {
	name, ok := strings.CutPrefix(topic, app+"-")
	return ok && (strings.HasSuffix(name, "-changelog") || strings.HasSuffix(name, "-repartition") || name == "replays")
}

// membersOf lists the members of a group. A group that does not exist has none.
func membersOf(ctx context.Context, cl *kgo.Client, group string) ([]groups.Member, error) {
	var unknown cli.Failures
	infos, err := describeGroups(ctx, cl, &unknown, group)
	if err != nil || len(infos) == 0 {
		return nil, err
	}
	return infos[0].Members, nil
}

// removeMembers removes members from a group. It fails if the group still has members afterwards, because live
// instances rejoin.
func removeMembers(ctx context.Context, cl *kgo.Client, group string, members []groups.Member) error {
	if len(members) == 0 {
		return nil
	}
	if _, err := leaveFor(ctx, cl, group, members, "the application is reset or rescaled"); err != nil {
		return err
	}
	left, err := membersOf(ctx, cl, group)
	if err == nil && len(left) > 0 {
		err = fmt.Errorf("application %s still has %d members: they are alive, stop them first", group, len(left))
	}
	return err
}

func clusterID(ctx context.Context, adm *kadm.Client) (string, error) {
	meta, err := adm.BrokerMetadata(ctx)
	if err != nil {
		return "", fmt.Errorf("cluster id: %w", err)
	}
	return meta.Cluster, nil
}

// dropTopics deletes topics and waits until the cluster stops listing them. An application that is started while they
// are still listed would try to use them.
func dropTopics(ctx context.Context, adm *kadm.Client, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	resps, err := adm.DeleteTopics(ctx, topics...)
	if err != nil {
		return fmt.Errorf("delete internal topics: %w", err)
	}
	var failures cli.Failures
	for _, r := range resps {
		failures.Add("delete "+r.Topic, cli.Explain(r.Err, r.ErrMessage))
	}
	if err := failures.Err(); err != nil {
		return err
	}
	return awaitDeleted(ctx, adm, topics)
}

// awaitDeleted waits until the cluster stops listing topics.
func awaitDeleted(ctx context.Context, adm *kadm.Client, topics []string) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		left, err := adm.ListTopics(ctx, topics...)
		if err != nil || !slices.ContainsFunc(topics, left.Has) {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("internal topics are still being deleted: %w", ctx.Err())
		}
	}
}

// deleteTopicOffsets deletes the group's committed offsets for topics. It must run before the topics are deleted,
// because a broker may reject the request for an unknown topic.
func deleteTopicOffsets(ctx context.Context, adm *kadm.Client, group string, topics []string, committed kadm.OffsetResponses) error {
	var set kadm.TopicsSet
	committed.Each(func(o kadm.OffsetResponse) {
		if slices.Contains(topics, o.Topic) {
			set.Add(o.Topic, o.Partition)
		}
	})
	if len(set) == 0 {
		return nil
	}
	resps, err := adm.DeleteOffsets(ctx, group, set)
	if err == nil {
		err = resps.Error()
	}
	if err != nil {
		return fmt.Errorf("delete the offsets of internal topics: %w", err)
	}
	return nil
}

func (a *appReport) write(w io.Writer) error {
	var errs []error
	line := func(format string, args ...any) {
		_, err := fmt.Fprintf(w, format+"\n", args...)
		errs = append(errs, err)
	}
	is := "is"
	if !a.Executed {
		is = "would be"
	}
	for _, m := range a.Removed {
		line("member %s %s removed", m, is)
	}
	for _, t := range a.Deleted {
		line("topic %s %s deleted", t, is)
	}
	if a.State != "" {
		line("directory %s %s deleted", a.State, is)
	}
	if len(a.Offsets) > 0 {
		table := cli.NewTable("TOPIC", "#PARTITION", "#FROM", "#TO")
		for _, m := range a.Offsets {
			table.Row(m.Topic, m.Partition, known(m.From), m.To)
		}
		errs = append(errs, table.Write(w))
	}
	for _, store := range a.Partial {
		line("store %s %s rebuilt from only part of its input", store, is)
	}
	if !a.From.IsZero() {
		line("the input %s read from these offsets, and results are sent from %s on", is, a.From.Format(time.RFC3339Nano))
	}
	if !a.Complete.IsZero() {
		line("input from before %s is missing, and windows that may need it are not sent", a.Complete.Format(time.RFC3339Nano))
	}
	if !a.Executed {
		line("\nnothing was changed: leave out --dry-run to do it")
	}
	return errors.Join(errs...)
}
