// SPDX-License-Identifier: Apache-2.0

// Package partitions implements the commands that manage a cluster's replicas: "millrace partitions" and "millrace
// brokers". They work with any cluster that speaks Kafka's protocol.
package partitions

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

// New returns the command "millrace partitions".
func New(f *cli.Flags) *cobra.Command {
	cmd := cli.Group("partitions", "List partitions, move their replicas and elect their leaders",
		newList(f), newReassign(f), newBalance(f), newElect(f))
	f.Add(cmd)
	return cmd
}

// NewBrokers returns the command "millrace brokers".
func NewBrokers(f *cli.Flags) *cobra.Command {
	cmd := cli.Group("brokers", "List the brokers of a cluster, or remove one", newBrokersList(f), newBrokersRemove(f))
	f.Add(cmd)
	return cmd
}

// A session is one run of a command. Moving replicas can take hours, so --timeout bounds each step and not the whole
// run.
type session struct {
	flags      *cli.Flags
	client     *kgo.Client
	adm        *kadm.Client
	out, notes io.Writer
	throttled  map[string]bool // the topics that this session has throttled
	rate       rate            // the throttle rate that this session has set
	unrated    []int32         // brokers that still lack that rate, because they were down when it was set
}

// connect runs fn with a session and the state of the cluster.
func connect(cmd *cobra.Command, f *cli.Flags, fn func(ctx context.Context, s *session, state *replicas.State) error) error {
	client, err := f.Client(cmd.Context())
	if err != nil {
		return err
	}
	defer client.Close()
	s := &session{flags: f, client: client, adm: kadm.NewClient(client), out: cmd.OutOrStdout(), notes: cmd.ErrOrStderr(), throttled: map[string]bool{}}
	s.adm.SetTimeoutMillis(int32(min(f.Timeout.Milliseconds(), 1<<31-1)))
	state, err := s.loadState(cmd.Context())
	if err != nil {
		return err
	}
	return fn(cmd.Context(), s, state)
}

// step runs fn within the timeout.
func (s *session) step(ctx context.Context, fn func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, s.flags.Timeout)
	defer cancel()
	err := fn(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w within %v: %w", cli.ErrUnreachable, s.flags.Timeout, err)
	}
	return err
}

func (s *session) loadState(ctx context.Context) (state *replicas.State, err error) {
	err = s.step(ctx, func(ctx context.Context) error {
		if state, err = replicas.Look(ctx, s.client); err == nil {
			state.Measure(ctx, s.client)
		}
		return err
	})
	return state, err
}

// printf prints a line of the result, unless --json is set.
func (s *session) printf(format string, args ...any) {
	if !s.flags.JSON {
		fmt.Fprintf(s.out, format+"\n", args...)
	}
}

// notef prints a line on standard error.
func (s *session) notef(format string, args ...any) { fmt.Fprintf(s.notes, format+"\n", args...) }

// finish prints result if --json is set. Otherwise the command has already printed its text with printf.
func (s *session) finish(result any) error {
	return s.flags.Print(s.out, result, func(io.Writer) error { return nil })
}

// name formats a partition as "orders:3".
func name(topic string, partition int32) string {
	return fmt.Sprintf("%s:%d", cli.Clean(topic), partition)
}

// some formats a list of partitions as "orders:3", or as "orders:3 and 4 more".
func some(all []*replicas.Partition) string {
	first := name(all[0].Topic, all[0].Partition)
	if len(all) == 1 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, len(all)-1)
}

// ids formats broker ids as "1,2,3".
func ids(all []int32) string {
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(all), " ", ","), "[]")
}

// leader returns the id of a leader, or "none".
func leader(id int32) string {
	if id == replicas.NoBroker {
		return "none"
	}
	return fmt.Sprint(id)
}
