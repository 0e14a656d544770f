// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

var errNotLive = errors.New("it is down or not in the cluster: see millrace brokers list")

// A logDir is one log directory of one broker.
type logDir struct {
	Broker     int32          `json:"broker"`
	Dir        string         `json:"dir"`
	Bytes      int64          `json:"bytes"`        // total size of the requested logs
	Total      int64          `json:"total_bytes"`  // of the disk; -1: not reported
	Usable     int64          `json:"usable_bytes"` // of the disk; -1: not reported
	Error      string         `json:"error,omitempty"`
	Partitions []logDirectory `json:"partitions"`
}

type logDirectory struct {
	topicPartition
	Bytes  int64 `json:"bytes"`
	Lag    int64 `json:"lag"` // offset lag of a follower replica
	Future bool  `json:"future"`
}

// NewLogDirs returns the command "millrace logdirs".
func NewLogDirs(f *cli.Flags) *cobra.Command {
	var summary bool
	var brokers []int32
	cmd := &cobra.Command{
		Use: "logdirs [TOPIC...]", Short: "Show the disk usage of the logs", Args: cli.Args(cobra.ArbitraryArgs),
		RunE: func(cmd *cobra.Command, topics []string) error {
			return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
				return showLogDirs(ctx, f, adm, topics, brokers, summary, cmd.OutOrStdout())
			})
		},
		ValidArgsFunction: f.Topics(),
	}
	f.Add(cmd)
	cmd.Flags().BoolVarP(&summary, "summary", "s", false, "print one line per directory instead of one per partition")
	cmd.Flags().Int32SliceVar(&brokers, "broker", nil, "only brokers with these node `ids`")
	return cmd
}

func showLogDirs(ctx context.Context, f *cli.Flags, adm *kadm.Client, topics []string, brokers []int32, summary bool, w io.Writer) error {
	var of kadm.TopicsSet
	if len(topics) > 0 {
		details, err := adm.ListTopicsWithInternal(ctx, topics...)
		if err != nil {
			return err
		}
		if err := details.Error(); err != nil {
			return err
		}
		of = details.TopicsSet()
	}
	live, err := adm.ListBrokers(ctx)
	if err != nil {
		return err
	}
	if len(brokers) == 0 {
		brokers = live.NodeIDs()
	}
	all := []logDir{}
	var failures cli.Failures
	for _, id := range slices.Compact(slices.Sorted(slices.Values(brokers))) {
		var described kadm.DescribedLogDirs
		err := errNotLive
		if slices.Contains(live.NodeIDs(), id) {
			described, err = adm.DescribeBrokerLogDirs(ctx, id, of)
		}
		failures.Add(fmt.Sprint("broker ", id), err)
		for _, d := range described.Sorted() {
			failures.Add(d.Dir, d.Err)
			all = append(all, logDirOf(&d))
		}
	}
	err = f.Print(w, all, func(w io.Writer) error {
		if summary {
			return writeSummary(w, all)
		}
		table := cli.NewTable("#BROKER", "TOPIC", "#PARTITION", "#BYTES", "#LAG", "FUTURE", "DIR")
		for _, d := range all {
			for _, p := range d.Partitions {
				future := ""
				if p.Future {
					future = "yes"
				}
				table.Row(d.Broker, p.Topic, p.Partition, p.Bytes, p.Lag, future, d.Dir)
			}
		}
		return table.Write(w)
	})
	if err != nil {
		return err
	}
	return failures.Err()
}

func logDirOf(d *kadm.DescribedLogDir) logDir {
	l := logDir{Broker: d.Broker, Dir: d.Dir, Total: d.TotalBytes, Usable: d.UsableBytes, Error: errorText(d.Err), Partitions: []logDirectory{}}
	d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
		l.Bytes += p.Size
		l.Partitions = append(l.Partitions, logDirectory{topicPartition{Topic: p.Topic, Partition: p.Partition}, p.Size, p.OffsetLag, p.IsFuture})
	})
	slices.SortFunc(l.Partitions, func(a, b logDirectory) int {
		return cmp.Or(groups.Compare(a.topicPartition, b.topicPartition), cmp.Compare(a.Bytes, b.Bytes))
	})
	return l
}

func writeSummary(w io.Writer, all []logDir) error {
	table := cli.NewTable("#BROKER", "#PARTITIONS", "#SIZE", "#DISK", "#USABLE", "DIR")
	size := func(n int64) string {
		if n < 0 {
			return ""
		}
		return cli.Bytes(float64(n))
	}
	for _, d := range all {
		table.Row(d.Broker, len(d.Partitions), size(d.Bytes), size(d.Total), size(d.Usable), d.Dir)
	}
	return table.Write(w)
}
