// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/balance"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

func newBalance(f *cli.Flags) *cobra.Command {
	var flags moveFlags
	var factor int
	cmd := &cobra.Command{
		Use: "balance [TOPIC...]", Short: "Spread replicas and leaders evenly over the brokers", Args: cli.Args(cobra.ArbitraryArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			sel, err := parseSelection(args)
			if err := cmp.Or(err, checkFactor(cmd, factor)); err != nil {
				return err
			}
			if slices.ContainsFunc(sel, func(s selector) bool { return s.partition != wholeTopic }) {
				return cli.Usagef(`balance takes whole topics: "millrace partitions reassign" moves single partitions`)
			}
			return connect(cmd, f, func(ctx context.Context, s *session, state *replicas.State) error {
				if err := cmp.Or(state.Refused, sel.check(state)); err != nil {
					return err
				}
				moves, err := s.planBalance(state, sel, factor)
				if err != nil {
					return err
				}
				return s.run(ctx, state, &job{moveFlags: flags, moves: moves, scope: sel})
			})
		},
		ValidArgsFunction: f.Topics(),
	}
	flags.add(cmd)
	flags.addNoWait(cmd)
	cmd.Flags().IntVar(&factor, "replicas", 0, "give each partition this `number` of replicas; an internal topic gets fewer only if it is named")
	return cmd
}

func checkFactor(cmd *cobra.Command, factor int) error {
	if cmd.Flags().Changed("replicas") && factor < 1 {
		return cli.Usagef("--replicas %d: must be 1 or more", factor)
	}
	return nil
}

// eligibleBrokers returns the brokers that accept new replicas.
func eligibleBrokers(state *replicas.State) (all []balance.Broker) {
	for _, b := range state.Brokers {
		if !b.Fenced && !b.Cordoned {
			all = append(all, balance.Broker{ID: b.ID, Rack: b.Rack})
		}
	}
	return all
}

// planned returns the partitions as they will be once the reassignments in progress have finished. A new plan starts
// from that state.
func planned(partitions []*replicas.Partition) []balance.Partition {
	all := make([]balance.Partition, len(partitions))
	for i, p := range partitions {
		target := p.Target()
		all[i] = balance.Partition{Topic: p.Topic, Replicas: target, Factor: len(target)}
	}
	return all
}

// planBalance returns the moves that even out the selected topics. A factor of 0 keeps each partition's replication
// factor.
func (s *session) planBalance(state *replicas.State, sel selection, factor int) (moves []move, err error) {
	brokers := eligibleBrokers(state)
	if len(brokers) == 0 {
		return nil, errors.New("no broker accepts replicas: all are down or cordoned")
	}
	if factor > len(brokers) {
		return nil, fmt.Errorf("--replicas %d: the cluster has only %s", factor, cli.Count(len(brokers), "live, uncordoned broker"))
	}
	for _, b := range state.Brokers {
		if b.Fenced && b.Replicas > 0 {
			s.notef("broker %d is down: its replicas go to other brokers where the replication factor allows", b.ID)
		}
	}
	if offline := sel.where(state, (*replicas.Partition).Offline); len(offline) > 0 {
		s.notef("skipped for lack of a leader: %s", some(offline))
	}
	online := sel.where(state, func(p *replicas.Partition) bool { return !p.Offline() })
	partitions := planned(online)
	for i, p := range online {
		if factor > 0 && (factor > partitions[i].Factor || !p.Internal || len(sel) > 0) {
			partitions[i].Factor = factor
		}
	}
	for i, to := range balance.Even(brokers, partitions) {
		moves = appendMove(moves, online[i], to)
	}
	return moves, nil
}
