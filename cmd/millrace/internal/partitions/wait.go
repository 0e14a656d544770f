// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	// staleTime is how long a broker may take to learn of a reassignment (a move) that the controller has accepted.
	staleTime = 5 * time.Second
	// logEvery is the interval between progress lines when standard error is not a terminal.
	logEvery = 10 * time.Second
)

var pollBackoff = backoff.Exponential{First: 25 * time.Millisecond, Max: time.Second}

// await waits until none of the selected partitions is moving, and until the cluster shows the result of the moves in
// started. It returns the cluster's state at that time.
func (s *session) await(ctx context.Context, sel selection, started []move) (*replicas.State, error) {
	line := statusline.New(s.notes)
	defer line.Clear()
	lastMoving, logged := time.Now(), time.Now()
	for try := 1; ; try++ {
		state, err := s.loadState(ctx)
		if err != nil {
			return nil, err
		}
		if state.Refused != nil {
			return nil, state.Refused
		}
		if moving := sel.where(state, (*replicas.Partition).Moving); len(moving) > 0 {
			s.throttleReturned(ctx, state)
			text := progress(state, moving)
			line.Show("%s", text)
			if lastMoving = time.Now(); !statusline.IsTerminal(s.notes) && time.Since(logged) >= logEvery {
				s.notef("%s", text)
				logged = lastMoving
			}
		} else if len(offTarget(state, started)) == 0 || time.Since(lastMoving) > staleTime {
			return state, nil
		}
		if pollBackoff.Wait(ctx, try) != nil {
			return nil, ctx.Err()
		}
	}
}

// offTarget returns the moves whose partitions do not have their target replicas. It ignores deleted topics, and
// replicas that the cluster itself adds to an internal topic.
func offTarget(state *replicas.State, moves []move) []move {
	return slices.DeleteFunc(slices.Clone(moves), func(m move) bool {
		p := state.Partition(m.Topic, m.Partition)
		return p == nil || slices.Equal(p.Replicas, m.To) || p.Internal && len(p.Replicas) > len(m.To) && slices.Equal(p.Replicas[:len(m.To)], m.To)
	})
}

// progress describes how far the moves have got, and what may be blocking them.
func progress(state *replicas.State, moving []*replicas.Partition) string {
	var bytes, total int64
	blocked := ""
	for _, p := range moving {
		bytes, total = bytes+p.Move.Copied, total+max(0, p.Move.Total)
		if p.Offline() {
			blocked = "; " + name(p.Topic, p.Partition) + " has no leader"
		}
		for _, id := range p.Target() {
			if state.Broker(id).Fenced {
				blocked = fmt.Sprintf("; broker %d is down", id)
			}
		}
	}
	return cli.Count(len(moving), "partition") + " still moving" + copied(bytes, total) + blocked
}
