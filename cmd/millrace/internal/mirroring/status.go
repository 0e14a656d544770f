// SPDX-License-Identifier: Apache-2.0

package mirroring

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/mirror"
)

func newStatus(f *flags) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: "status [mm2.properties]", Short: "Show a mirror's lag, heartbeats and lost records, whether or not it is running",
		Example: "  millrace mirror status --from west=west.example.com:9092 --to east=localhost:9092 --both",
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			flows, _, err := f.flows(args)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			all, failures := readAll(ctx, flows)
			return errors.Join(failures, f.shared.Print(cmd.OutOrStdout(), all, func(w io.Writer) error { return writeAll(w, all, time.Now()) }))
		},
	}
	cmd.Flags().DurationVar(&timeout, "timeout", 30*time.Second, "how long to wait for the clusters")
	cmd.Flags().BoolVar(&f.shared.JSON, "json", false, "print JSON, with details for each partition")
	return cmd
}

// readAll queries all flows concurrently, so that an unreachable cluster does not hide the status of the other flows.
func readAll(ctx context.Context, flows []mirror.Flow) ([]mirror.Status, error) {
	statuses, errs := make([]mirror.Status, len(flows)), make([]error, len(flows))
	var asking sync.WaitGroup
	for i, flow := range flows {
		asking.Go(func() { statuses[i], errs[i] = mirror.ReadStatus(ctx, flow) })
	}
	asking.Wait()
	answered := []mirror.Status{}
	for i, err := range errs {
		if err == nil {
			answered = append(answered, statuses[i])
		} else if _, refused := errors.AsType[*kerr.Error](err); !refused {
			errs[i] = fmt.Errorf("%w: %w", cli.ErrUnreachable, err)
		}
	}
	return answered, errors.Join(errs...)
}

func writeAll(w io.Writer, all []mirror.Status, now time.Time) error {
	var b strings.Builder
	for i, s := range all {
		if i > 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "%s->%s: %s\n", s.Source, s.Target, summary(s, now))
		if err := topicTable(s.Partitions).Write(&b); err != nil {
			return err
		}
		if s.SourceError != "" {
			fmt.Fprintf(&b, "lag unknown: %s\n", cli.Clean(s.SourceError))
		}
		for _, p := range s.Partitions {
			if p.Problem != "" {
				fmt.Fprintf(&b, "%s:%d is held up at offset %d: %s\n", p.Topic, p.Partition, p.Position, cli.Clean(p.Problem))
			}
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func summary(s mirror.Status, now time.Time) string {
	ago := func(t time.Time) time.Duration { return max(now.Sub(t), 0).Round(100 * time.Millisecond) }
	heartbeat := "no heartbeat"
	if !s.Heartbeat.IsZero() {
		heartbeat = fmt.Sprintf("heartbeat %v old", ago(s.Heartbeat))
	}
	switch {
	case s.Committed.IsZero():
		return "has never run"
	case s.Owner == "":
		return fmt.Sprintf("stopped %v ago, %s", ago(s.Committed), heartbeat)
	}
	return fmt.Sprintf("last commit %v ago by %s, %s", ago(s.Committed), cli.Clean(s.Owner), heartbeat)
}

// topicTable sums up partitions, which are sorted by topic.
func topicTable(partitions []mirror.PartitionStatus) *cli.Table {
	t := cli.NewTable("TOPIC", "COPY", "#PARTITIONS", "#LAG", "#LOST", "#RESETS")
	for len(partitions) > 0 {
		n, unknown, sum := 0, false, mirror.PartitionStatus{}
		for ; n < len(partitions) && partitions[n].Topic == partitions[0].Topic; n++ {
			p := partitions[n]
			sum.Lag, sum.Lost, sum.Resets, unknown = sum.Lag+p.Lag, sum.Lost+p.Lost, sum.Resets+p.Resets, unknown || p.Lag < 0
		}
		var lag any = sum.Lag
		if unknown {
			lag = ""
		}
		t.Row(partitions[0].Topic, partitions[0].Copy, n, lag, sum.Lost, sum.Resets)
		partitions = partitions[n:]
	}
	return t
}
