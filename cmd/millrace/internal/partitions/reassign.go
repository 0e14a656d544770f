// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

type reassignFlags struct {
	moveFlags
	to           []int32
	file         string
	cancel, wait bool
}

// A target holds the desired replicas of one partition, or of all partitions of a topic.
type target struct {
	selector
	replicas []int32
}

func newReassign(f *cli.Flags) *cobra.Command {
	var flags reassignFlags
	cmd := &cobra.Command{
		Use: "reassign [TOPIC[:PARTITION]...]", Short: "Move the replicas of partitions to other brokers", Args: cli.Args(cobra.ArbitraryArgs),
		Example: `  millrace partitions reassign orders:3 --to 2,3,4 --throttle 50MiB
  millrace partitions reassign --file plan.json
  millrace partitions reassign --wait
  millrace partitions reassign orders --cancel`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.check(args); err != nil {
				return err
			}
			sel, targets, err := flags.targets(cmd, args)
			if err != nil {
				return err
			}
			return connect(cmd, f, func(ctx context.Context, s *session, state *replicas.State) error {
				if err := cmp.Or(state.Refused, sel.check(state)); err != nil {
					return err
				}
				if flags.cancel {
					return s.cancel(ctx, state, sel, flags.dryRun)
				}
				moves, err := movesTo(state, targets)
				if err != nil {
					return err
				}
				return s.run(ctx, state, &job{moveFlags: flags.moveFlags, moves: moves, scope: sel, cleanUp: len(targets) == 0})
			})
		},
		ValidArgsFunction: f.Topics(),
	}
	flags.add(cmd)
	flags.addNoWait(cmd)
	cmd.Flags().Int32SliceVar(&flags.to, "to", nil, "the `ids` of the brokers, the preferred leader first; for a whole topic the list is rotated per partition")
	cmd.Flags().StringVar(&flags.file, "file", "", "JSON `file` in the format of kafka-reassign-partitions; - is standard input")
	cmd.Flags().BoolVar(&flags.cancel, "cancel", false, "cancel the moves of these partitions, or of all")
	cmd.Flags().BoolVar(&flags.wait, "wait", false, "without other flags: wait for all moves in progress, remove throttles and elect preferred leaders")
	return cmd
}

func (f *reassignFlags) check(args []string) error {
	switch hasTo := len(f.to) > 0; {
	case f.wait && f.noWait:
		return cli.Usagef("--wait and --no-wait exclude each other")
	case f.file != "" && (hasTo || len(args) > 0):
		return cli.Usagef("--file names the partitions and their brokers: leave out topics and --to")
	case f.cancel && (hasTo || f.throttle > 0):
		return cli.Usagef("--cancel takes neither --to nor --throttle")
	case hasTo && len(args) == 0:
		return cli.Usagef("--to needs a TOPIC or TOPIC:PARTITION")
	case hasTo:
		if err := checkReplicas(f.to); err != nil {
			return cli.Usagef("--to %s: %v", ids(f.to), err)
		}
	case f.cancel || f.file != "":
	case len(args) > 0:
		return cli.Usagef("say where %s goes, such as --to 1,2,3", cli.Clean(args[0]))
	case !f.wait:
		return cli.Usagef("want TOPIC[:PARTITION] --to BROKERS, --file, --cancel or --wait")
	case f.dryRun:
		return cli.Usagef(`--wait cannot be combined with --dry-run: "millrace partitions list --moving" shows the moves`)
	}
	return nil
}

func checkReplicas(all []int32) error {
	if len(all) == 0 {
		return errors.New("no replicas")
	}
	for i, id := range all {
		if id < 0 {
			return fmt.Errorf("%d is not the id of a broker", id)
		}
		if slices.Contains(all[:i], id) {
			return fmt.Errorf("broker %d is listed twice", id)
		}
	}
	return nil
}

// targets returns the partitions that the arguments or the file name, and their desired replicas.
func (f *reassignFlags) targets(cmd *cobra.Command, args []string) (sel selection, all []target, err error) {
	if f.file != "" {
		if all, err = readTargets(f.file, cmd.InOrStdin()); err != nil {
			return nil, nil, cli.Usagef("--file %s: %v", f.file, err)
		}
		for _, t := range all {
			sel = append(sel, t.selector)
		}
		return sel, all, nil
	}
	sel, err = parseSelection(args)
	for _, s := range sel {
		all = append(all, target{s, f.to})
	}
	return sel, all, err
}

// movesTo returns the reassignments that give the partitions their target replicas. It rejects a reassignment that
// could not finish because a broker is unknown or down.
func movesTo(state *replicas.State, targets []target) (moves []move, err error) {
	wanted := make(map[selector][]int32, len(targets))
	for _, t := range targets {
		wanted[t.selector] = t.replicas
	}
	for _, p := range state.Where(anyPartition) {
		to, named := wanted[selector{p.Topic, p.Partition}]
		if all := wanted[selector{p.Topic, wholeTopic}]; !named && all != nil {
			turn := int(p.Partition) % len(all)
			to = slices.Concat(all[turn:], all[:turn])
		}
		if to == nil {
			continue
		}
		for _, id := range replicas.Without(to, p.Replicas...) {
			if b := state.Broker(id); b == nil {
				return nil, noSuchBroker(state, id)
			} else if b.Fenced {
				return nil, fmt.Errorf("broker %d is down, so it can't copy %s", id, name(p.Topic, p.Partition))
			}
		}
		moves = appendMove(moves, p, to)
	}
	return moves, nil
}

func noSuchBroker(state *replicas.State, id int32) error {
	var all []int32
	for _, b := range state.Brokers {
		all = append(all, b.ID)
	}
	return fmt.Errorf("there is no broker %d: the cluster has %s", id, ids(all))
}

// run executes a command that consists of a single job, and prints the result.
func (s *session) run(ctx context.Context, state *replicas.State, j *job) error {
	earlier := len(j.scope.where(state, (*replicas.Partition).Moving))
	if len(j.moves) == 0 && earlier == 0 {
		s.printf("nothing to move")
	}
	r := newReport()
	err := s.execute(ctx, state, j, r)
	if len(j.moves) == 0 && earlier > 0 {
		if r.Finished {
			s.printf("%s ended", cli.Count(earlier, "move"))
		} else if j.dryRun {
			s.printf("nothing to move beyond %s in progress", cli.Count(earlier, "move"))
		}
	}
	return errors.Join(err, s.finish(r))
}

// cancel cancels the reassignments of the selected partitions, which restores their original replicas.
func (s *session) cancel(ctx context.Context, state *replicas.State, sel selection, dryRun bool) error {
	r := newReport()
	for _, p := range sel.where(state, (*replicas.Partition).Moving) {
		r.Moves = append(r.Moves, move{Topic: p.Topic, Partition: p.Partition, From: p.Target(), To: p.Source()})
	}
	if len(r.Moves) == 0 {
		s.printf("no move to cancel")
	}
	if err := s.showMoves(r.Moves); err != nil {
		return err
	}
	if dryRun {
		s.printf("\nnothing was changed: leave out --dry-run to do it")
		return s.finish(r)
	}
	err := s.alter(ctx, r.Moves, true)
	if r.Executed = true; err == nil && len(r.Moves) > 0 {
		var cancelled selection
		for _, m := range r.Moves {
			cancelled = append(cancelled, selector{m.Topic, m.Partition})
		}
		err = s.awaitCancellation(ctx, cancelled)
	}
	if r.Finished = err == nil; r.Finished {
		err = s.removeIdleThrottle(ctx)
	}
	return errors.Join(err, s.finish(r))
}

// awaitCancellation waits until the cluster has dropped the replicas that the moves had added. The cluster can drop
// them only while enough of the original replicas are in sync.
func (s *session) awaitCancellation(ctx context.Context, cancelled selection) error {
	if _, err := s.await(ctx, cancelled, nil); err != nil {
		return fmt.Errorf("wait for the old replicas: %w", err)
	}
	s.printf("cancelled %s", cli.Count(len(cancelled), "move"))
	return nil
}
