// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/millrace/internal/balance"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

// A removal takes a broker out of its cluster.
type removal struct {
	moveFlags
	id        int32
	minFactor int // the fewest replicas that a partition may shrink to; 0 forbids shrinking
}

// A removalReport is the JSON of "brokers remove".
type removalReport struct {
	Broker  int32 `json:"broker"`
	Removed bool  `json:"removed"`
	*report
}

func newBrokersRemove(f *cli.Flags) *cobra.Command {
	var rm removal
	cmd := &cobra.Command{
		Use: "remove ID", Short: "Move a broker's replicas to the other brokers, and remove it from the cluster", Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.ParseUint(args[0], 10, 31)
			if err != nil {
				return cli.Usagef("%q is not the id of a broker: see millrace brokers list", args[0])
			}
			if err := checkFactor(cmd, rm.minFactor); err != nil {
				return err
			}
			rm.id = int32(id)
			return connect(cmd, f, rm.run)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	rm.add(cmd)
	cmd.Flags().IntVar(&rm.minFactor, "replicas", 0, "if too few brokers remain, allow partitions to shrink to this `number` of replicas")
	return cmd
}

func (rm *removal) run(ctx context.Context, s *session, state *replicas.State) error {
	j, err := rm.plan(state)
	if err != nil {
		return err
	}
	r := removalReport{Broker: rm.id, report: newReport()}
	if rm.dryRun {
		if len(j.moves) == 0 {
			s.printf("nothing to move\nnothing was changed: leave out --dry-run to remove broker %d", rm.id)
		}
		return errors.Join(s.execute(ctx, state, j, r.report), s.finish(r))
	}
	if err = rm.cordon(ctx, s, state.Broker(rm.id)); err != nil {
		return err
	}
	if err = rm.evacuate(ctx, s, r.report); err != nil {
		err = fmt.Errorf("%w\nbroker %d is still in the cluster: run this command again to continue", err, rm.id)
	} else if err = rm.unregister(ctx, s, state); err == nil {
		r.Executed, r.Finished, r.Removed = true, true, true
		s.printf("removed broker %d", rm.id)
	}
	return errors.Join(err, s.finish(r))
}

// plan returns the job that moves all replicas off the broker. The job's scope is empty if the broker has no replicas.
func (rm *removal) plan(state *replicas.State) (*job, error) {
	var down []int32
	for _, b := range state.Brokers {
		if b.Fenced {
			down = append(down, b.ID)
		}
	}
	switch {
	case state.Refused != nil:
		return nil, state.Refused
	case state.Broker(rm.id) == nil:
		return nil, noSuchBroker(state, rm.id)
	case !slices.ContainsFunc(state.Brokers, rm.isLiveOther):
		return nil, fmt.Errorf("broker %d is the only live broker of the cluster", rm.id)
	case !state.Broker(rm.id).Fenced && 2*len(down) >= len(state.Brokers)-1:
		return nil, fmt.Errorf("without broker %d the live brokers would not be a majority; first start or remove the brokers that are down: %s", rm.id, ids(down))
	}
	holds := func(p *replicas.Partition) bool { return slices.Contains(p.Replicas, rm.id) }
	if offline := state.Where(func(p *replicas.Partition) bool { return holds(p) && p.Offline() }); len(offline) > 0 {
		return nil, fmt.Errorf("there is no leader to copy from for %s: start a broker that was in sync, delete the topic, "+
			`or give up records with "millrace partitions elect --unclean"`, some(offline))
	}
	others := slices.DeleteFunc(eligibleBrokers(state), func(b balance.Broker) bool { return b.ID == rm.id })
	all, j := state.Where(anyPartition), &job{moveFlags: rm.moveFlags}
	var short []*replicas.Partition
	fewest := len(state.Brokers)
	for i, to := range balance.Evacuate(others, planned(all), rm.id) {
		p := all[i]
		if len(to) < len(p.Target()) && (rm.minFactor == 0 || len(to) < rm.minFactor) {
			short, fewest = append(short, p), min(fewest, len(to))
		}
		if holds(p) {
			j.scope, j.moves = append(j.scope, selector{p.Topic, p.Partition}), appendMove(j.moves, p, to)
		}
	}
	if len(short) == 0 {
		return j, nil
	}
	advice := "add a broker first"
	if fewest > 0 {
		advice += fmt.Sprintf(", or allow fewer replicas with --replicas %d", fewest)
	}
	return nil, fmt.Errorf("without broker %d the cluster has %s, too few for the replicas of %s: %s",
		rm.id, cli.Count(len(others), "live, uncordoned broker"), some(short), advice)
}

func (rm *removal) isLiveOther(b replicas.Broker) bool { return b.ID != rm.id && !b.Fenced }

// cordon stops the cluster from placing new partitions on a live broker (KIP-1066). The request must go to that broker
// itself.
func (rm *removal) cordon(ctx context.Context, s *session, b *replicas.Broker) error {
	if b.Fenced || b.Cordoned {
		return nil
	}
	err := s.alterConfigs(ctx, changeOf(kmsg.ConfigResourceTypeBroker, b.ID, map[string]string{"cordoned.log.dirs": "*"}))
	if err != nil {
		return fmt.Errorf("cordon the broker: %w", err)
	}
	s.printf("cordoned broker %d", b.ID)
	return nil
}

// evacuate moves replicas until the broker has none. A broker that is not cordoned may get new ones meanwhile.
func (rm *removal) evacuate(ctx context.Context, s *session, r *report) error {
	for {
		state, err := s.loadState(ctx)
		if err != nil {
			return err
		}
		j, err := rm.plan(state)
		// An interrupted earlier run may have left its throttle behind.
		if err == nil && len(j.scope) == 0 && rm.throttle > 0 && !r.Executed {
			return s.removeIdleThrottle(ctx)
		}
		if err != nil || len(j.scope) == 0 {
			return err
		}
		if err := s.execute(ctx, state, j, r); err != nil {
			return err
		}
	}
}

// unregister removes the broker's registration. It asks another broker, since the leaving one might stop too early.
func (rm *removal) unregister(ctx context.Context, s *session, state *replicas.State) (err error) {
	for _, b := range state.Brokers {
		if !rm.isLiveOther(b) {
			continue
		}
		var resp *kmsg.UnregisterBrokerResponse
		err = s.step(ctx, func(ctx context.Context) (err error) {
			resp, err = (&kmsg.UnregisterBrokerRequest{BrokerID: rm.id}).RequestWith(ctx, s.client.Broker(int(b.ID)))
			return err
		})
		if err != nil {
			continue
		}
		// An earlier attempt may have succeeded although its response was lost.
		if err = responseError(resp.ErrorCode, resp.ErrorMessage); err == nil || errors.Is(err, kerr.BrokerIDNotRegistered) {
			return nil
		}
	}
	return fmt.Errorf("unregister broker %d: %w", rm.id, err)
}
