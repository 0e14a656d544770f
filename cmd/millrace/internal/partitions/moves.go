// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

// A move changes a partition's replicas, or their order.
type move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Error     string  `json:"error,omitempty"`
}

// appendMove appends a move of p to the given replicas, unless p already has them or is moving to them.
func appendMove(all []move, p *replicas.Partition, to []int32) []move {
	if slices.Equal(p.Target(), to) {
		return all
	}
	return append(all, move{Topic: p.Topic, Partition: p.Partition, From: p.Source(), To: to})
}

// A report is the JSON of a command that moves replicas.
type report struct {
	Moves    []move `json:"moves"`
	Executed bool   `json:"executed"`
	Finished bool   `json:"finished"`
	Elected  int    `json:"elected"` // preferred leaders
}

func newReport() *report { return &report{Moves: []move{}} }

// moveFlags are the flags of the commands that move replicas.
type moveFlags struct {
	dryRun, noWait bool
	throttle       rate
}

func (m *moveFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&m.dryRun, "dry-run", false, "show the moves and change nothing")
	cmd.Flags().Var(&m.throttle, "throttle", "bytes per second that each broker may send, and receive, for the moves, such as 50MiB")
}

func (m *moveFlags) addNoWait(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&m.noWait, "no-wait", false, "start the moves and return; \"partitions reassign --wait\" completes them")
}

const resumeHint = `"millrace partitions reassign --wait" waits for them, removes throttles and elects leaders`

// A job is a set of moves, with the settings for throttling, waiting and elections.
type job struct {
	moveFlags
	moves   []move
	scope   selection // the partitions to wait for and to elect preferred leaders for
	cleanUp bool      // remove throttles even if this job has set none
}

// execute prints a job's moves, starts them and waits for them. It records the outcome in r.
func (s *session) execute(ctx context.Context, state *replicas.State, j *job, r *report) error {
	if err := s.showMoves(j.moves); err != nil {
		return err
	}
	defer func() { r.Moves = append(r.Moves, j.moves...) }()
	if j.dryRun {
		s.printDryRun(j.moves)
		return nil
	}
	r.Executed, r.Finished = true, false
	if j.throttle > 0 {
		if err := s.setThrottle(ctx, state, j.moves, j.throttle); err != nil {
			return err
		}
	}
	refused := s.alter(ctx, j.moves, false)
	started := slices.DeleteFunc(slices.Clone(j.moves), func(m move) bool { return m.Error != "" })
	if j.noWait && len(started) > 0 {
		s.printf("started %s: %s", cli.Count(len(started), "move"), resumeHint)
		return refused
	}
	if refused != nil && len(started) == 0 {
		if j.throttle > 0 {
			return errors.Join(refused, s.removeIdleThrottle(ctx))
		}
		return refused
	}
	if j.noWait && len(state.Where((*replicas.Partition).Moving)) > 0 {
		s.printf("earlier moves are in progress: %s", resumeHint)
		return nil
	}
	err := s.complete(ctx, j, started, r)
	return errors.Join(refused, err)
}

// complete waits for the moves of a job, removes the throttle and elects the preferred leaders.
func (s *session) complete(ctx context.Context, j *job, started []move, r *report) error {
	awaited, throttled := j.scope, j.throttle > 0 || j.cleanUp
	if throttled { // all moves in the cluster share the rate, so wait for all
		awaited = nil
	}
	state, err := s.await(ctx, awaited, started)
	if err != nil {
		return fmt.Errorf("%w\nthe moves continue: %s", err, resumeHint)
	}
	var failures cli.Failures
	missed := offTarget(state, started)
	for _, m := range missed {
		failures.Add(name(m.Topic, m.Partition), fmt.Errorf("the move to %s was cancelled or replaced", ids(m.To)))
	}
	if n := len(started) - len(missed); n > 0 {
		s.printf("reassigned %s", cli.Count(n, "partition"))
	}
	if throttled {
		err = s.removeThrottle(ctx, state)
	}
	elections, notElected := s.elect(ctx, kadm.ElectPreferredReplica, j.scope.where(state, canHavePreferredLeader))
	if n := len(slices.DeleteFunc(elections, func(e election) bool { return e.Error != "" })); n > 0 {
		r.Elected += n
		s.printf("elected %s", cli.Count(n, "preferred leader"))
	}
	r.Finished = len(missed) == 0
	return errors.Join(failures.Err(), err, notElected)
}

func (s *session) showMoves(moves []move) error {
	if s.flags.JSON || len(moves) == 0 {
		return nil
	}
	table := cli.NewTable("TOPIC", "#PARTITION", "FROM", "TO")
	for _, m := range moves {
		table.Row(m.Topic, m.Partition, ids(m.From), ids(m.To))
	}
	return table.Write(s.out)
}

func (s *session) printDryRun(moves []move) {
	if len(moves) == 0 {
		return
	}
	copies := 0
	for _, m := range moves {
		copies += len(replicas.Without(m.To, m.From...))
	}
	s.printf("\n%s to copy\nnothing was changed: leave out --dry-run to do it", cli.Count(copies, "replica"))
}

// alter starts the moves. If cancel is true, it cancels the reassignments of their partitions instead. It sets Error on
// each move that failed.
func (s *session) alter(ctx context.Context, moves []move, cancel bool) error {
	var req kadm.AlterPartitionAssignmentsReq
	for _, m := range moves {
		if cancel {
			req.CancelAssign(m.Topic, m.Partition)
		} else {
			req.Assign(m.Topic, m.Partition, m.To)
		}
	}
	var results kadm.AlterPartitionAssignmentsResponses
	err := s.step(ctx, func(ctx context.Context) (err error) {
		results, err = s.adm.AlterPartitionAssignments(ctx, req)
		return err
	})
	if err != nil {
		for i := range moves {
			moves[i].Error = err.Error()
		}
		return fmt.Errorf("reassign partitions: %w", err)
	}
	var failures cli.Failures
	for i, m := range moves {
		result := results[m.Topic][m.Partition]
		if err := cli.Explain(result.Err, result.ErrMessage); err != nil {
			moves[i].Error = err.Error()
			failures.Add(name(m.Topic, m.Partition), err)
		}
	}
	return failures.Err()
}
