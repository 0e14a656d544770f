// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	// staleTime is how long a broker may take to learn of a move that the controller has accepted.
	staleTime = 5 * time.Second
	// logEvery is the time between lines of progress where standard error is no terminal.
	logEvery = 10 * time.Second
)

var pollBackoff = backoff.Exponential{First: 25 * time.Millisecond, Max: time.Second}

// await waits until none of the selected partitions moves, and the cluster shows the result of the moves that were
// started. It returns the state at that time.
func (s *session) await(ctx context.Context, sel selection, started []move) (*replicas.State, error) {
	line := cli.NewProgress(s.notes)
	defer line.Clear()
	lastMoving, logged := time.Now(), time.Now()
	for try := 1; ; try++ {
		state, err := s.look(ctx)
		if err != nil {
			return nil, err
		}
		if state.Refused != nil {
			return nil, state.Refused
		}
		if moving := sel.where(state, (*replicas.Partition).Moving); len(moving) > 0 {
			s.rateReturned(ctx, state)
			text := progress(state, moving)
			line.Show("%s", text)
			if lastMoving = time.Now(); !cli.IsTerminal(s.notes) && time.Since(logged) >= logEvery {
				s.notef("%s", text)
				logged = lastMoving
			}
		} else if len(strayed(state, started)) == 0 || time.Since(lastMoving) > staleTime {
			return state, nil
		}
		if pollBackoff.Wait(ctx, try) != nil {
			return nil, ctx.Err()
		}
	}
}

// strayed returns the moves whose partitions are not at their targets. A deleted topic does not count, nor do the
// replicas that a cluster adds to an internal topic by itself.
func strayed(state *replicas.State, moves []move) []move {
	return slices.DeleteFunc(slices.Clone(moves), func(m move) bool {
		p := state.Partition(m.Topic, m.Partition)
		return p == nil || slices.Equal(p.Replicas, m.To) || p.Internal && len(p.Replicas) > len(m.To) && slices.Equal(p.Replicas[:len(m.To)], m.To)
	})
}

// progress tells how far moves are, and names what may hold one up.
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
