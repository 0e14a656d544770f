// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

// An election is the result of a leader election in one partition.
type election struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Error     string `json:"error,omitempty"`
}

func newElect(f *cli.Flags) *cobra.Command {
	var unclean bool
	cmd := &cobra.Command{
		Use: "elect [TOPIC[:PARTITION]...]", Short: "Elect the preferred leaders of partitions, or any leader for offline partitions", Args: cli.Args(cobra.ArbitraryArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			sel, err := parseSelection(args)
			if err != nil {
				return err
			}
			return connect(cmd, f, func(ctx context.Context, s *session, state *replicas.State) error {
				if err := sel.check(state); err != nil {
					return err
				}
				how, needs := kadm.ElectPreferredReplica, lacksPreferredLeader
				if unclean {
					how, needs = kadm.ElectLiveReplica, (*replicas.Partition).Offline
				}
				all, err := s.elect(ctx, how, sel.where(state, needs))
				for _, e := range all {
					if e.Error == "" {
						s.printf("elected a leader of %s", name(e.Topic, e.Partition))
					}
				}
				if len(all) == 0 && err == nil {
					s.printf("no partition needs an election")
				}
				return errors.Join(s.finish(all), err)
			})
		},
		ValidArgsFunction: f.Topics(),
	}
	cmd.Flags().BoolVar(&unclean, "unclean", false, "give offline partitions a leader that is out of sync: acknowledged records may be lost")
	return cmd
}

func lacksPreferredLeader(p *replicas.Partition) bool {
	return len(p.Replicas) > 0 && p.Leader != p.Replicas[0]
}

// canHavePreferredLeader reports whether a preferred election is needed and would succeed.
func canHavePreferredLeader(p *replicas.Partition) bool {
	return lacksPreferredLeader(p) && !p.Offline() && slices.Contains(p.ISR, p.Replicas[0])
}

// elect elects leaders for partitions. It returns the elections that were needed, and an error if any failed.
func (s *session) elect(ctx context.Context, how kadm.ElectLeadersHow, partitions []*replicas.Partition) ([]election, error) {
	all := []election{}
	if len(partitions) == 0 { // an empty request would mean all partitions
		return all, nil
	}
	var set kadm.TopicsSet
	for _, p := range partitions {
		set.Add(p.Topic, p.Partition)
	}
	var results kadm.ElectLeadersResults
	err := s.step(ctx, func(ctx context.Context) (err error) {
		results, err = s.adm.ElectLeaders(ctx, how, set)
		return err
	})
	if err != nil {
		return all, fmt.Errorf("elect leaders: %w", err)
	}
	var failures cli.Failures
	for _, p := range partitions {
		r, answered := results[p.Topic][p.Partition]
		e, err := election{Topic: p.Topic, Partition: p.Partition}, cli.Explain(r.Err, r.ErrMessage)
		switch {
		case !answered:
			err = errors.New("the cluster's response lacks this partition")
		case errors.Is(err, kerr.ElectionNotNeeded):
			continue
		case errors.Is(err, kerr.PreferredLeaderNotAvailable):
			err = fmt.Errorf("the preferred leader, broker %d, is not in sync", p.Replicas[0])
		case errors.Is(err, kerr.EligibleLeadersNotAvailable):
			err = fmt.Errorf("none of the replicas %s is on a live broker", ids(p.Replicas))
		}
		if err != nil {
			e.Error = err.Error()
		}
		failures.Add(name(p.Topic, p.Partition), err)
		all = append(all, e)
	}
	return all, failures.Err()
}
