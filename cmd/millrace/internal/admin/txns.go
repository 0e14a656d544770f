// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/txns"
	"github.com/millrace/millrace/internal/kafka/watchdog"
)

// NewTxns returns the command "millrace txns".
func NewTxns(f *cli.Flags) *cobra.Command {
	cmd := cli.Group("txns", "List, describe and abort transactions, and find hanging ones",
		newTxnsList(f), newTxnsDescribe(f), newTxnsAbort(f), newTxnsFindHanging(f))
	f.Add(cmd)
	return cmd
}

// A txnInfo describes a transactional id.
type txnInfo struct {
	TransactionalID string           `json:"transactional_id"`
	State           string           `json:"state"`
	ProducerID      int64            `json:"producer_id"`
	ProducerEpoch   int16            `json:"producer_epoch"`
	Started         int64            `json:"started,omitempty"` // start of the open transaction, in ms since the Unix epoch
	TimeoutMs       int32            `json:"timeout_ms"`
	Coordinator     int32            `json:"coordinator"`
	Partitions      []topicPartition `json:"partitions"` // the open transaction writes to these
}

func txnInfoOf(d *kadm.DescribedTransaction) txnInfo {
	info := txnInfo{
		TransactionalID: d.TxnID, State: d.State, ProducerID: d.ProducerID, ProducerEpoch: d.ProducerEpoch,
		TimeoutMs: d.TimeoutMillis, Coordinator: d.Coordinator, Partitions: []topicPartition{},
	}
	for _, t := range d.Topics.Sorted() {
		for _, p := range t.Partitions {
			info.Partitions = append(info.Partitions, topicPartition{Topic: t.Topic, Partition: p})
		}
	}
	if len(info.Partitions) > 0 {
		info.Started = d.StartTimestamp
	}
	return info
}

// openFor formats how long the transaction has been open.
func (t *txnInfo) openFor(now time.Time) string { return since(t.Started, now) }

// since formats the time from ms (since the Unix epoch) to now. It returns "" if ms is unknown.
func since(ms int64, now time.Time) string {
	if ms <= 0 {
		return ""
	}
	return max(0, now.Sub(time.UnixMilli(ms))).Round(time.Second).String()
}

func newTxnsList(f *cli.Flags) *cobra.Command {
	var states []string
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List transactional ids and their open transactions", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
				return listTxns(ctx, f, adm, states, cmd.OutOrStdout())
			})
		},
	}
	cmd.Flags().StringSliceVar(&states, "state", nil, "only ids in these `states`: Ongoing, CompleteCommit, ...")
	_ = cmd.RegisterFlagCompletionFunc("state", cobra.FixedCompletions(
		[]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func listTxns(ctx context.Context, f *cli.Flags, adm *kadm.Client, states []string, w io.Writer) error {
	listed, err := watchdog.AskAll(ctx, func() (kadm.ListedTransactions, error) { return adm.ListTransactions(ctx, nil, states) })
	if err != nil {
		return err
	}
	all := []txnInfo{}
	var failures cli.Failures
	if len(listed) > 0 {
		described, err := adm.DescribeTransactions(ctx, listed.TransactionalIDs()...)
		if err != nil {
			return err
		}
		for _, d := range described.Sorted() {
			if failures.Add(d.TxnID, d.Err); d.Err == nil {
				all = append(all, txnInfoOf(&d))
			}
		}
	}
	now := time.Now()
	err = f.Print(w, all, func(w io.Writer) error {
		table := cli.NewTable("TRANSACTIONAL ID", "STATE", "OPEN FOR", "#PARTITIONS", "#PRODUCER", "#EPOCH", "#COORDINATOR")
		for _, t := range all {
			table.Row(t.TransactionalID, t.State, t.openFor(now), len(t.Partitions), t.ProducerID, t.ProducerEpoch, t.Coordinator)
		}
		return table.Write(w)
	})
	if err != nil {
		return err
	}
	return failures.Err()
}

func newTxnsDescribe(f *cli.Flags) *cobra.Command {
	return &cobra.Command{
		Use: "describe ID...", Short: "Show transactional ids and the partitions that their open transactions block", Args: cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, ids []string) error {
			return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
				return describeTxns(ctx, f, adm, ids, cmd.OutOrStdout())
			})
		},
		ValidArgsFunction: f.TransactionalIDs(),
	}
}

// A txnDetail is a transactional id and its open transaction in each partition.
type txnDetail struct {
	txnInfo
	Open []txns.Open `json:"open"`
}

func describeTxns(ctx context.Context, f *cli.Flags, adm *kadm.Client, ids []string, w io.Writer) error {
	described, err := adm.DescribeTransactions(ctx, ids...)
	if err != nil {
		return err
	}
	all := []txnDetail{}
	var failures cli.Failures
	var topics []string // the topics that the open transactions write to
	for _, d := range described.Sorted() {
		if failures.Add("transactional id "+d.TxnID, d.Err); d.Err == nil {
			all = append(all, txnDetail{txnInfoOf(&d), []txns.Open{}})
			topics = append(topics, d.Topics.Topics()...)
		}
	}
	if len(topics) > 0 {
		slices.Sort(topics)
		open, err := txns.Find(ctx, adm, slices.Compact(topics)...)
		if err != nil {
			return err
		}
		for i := range all {
			for _, o := range open {
				if o.TransactionalID == all[i].TransactionalID {
					all[i].Open = append(all[i].Open, o)
				}
			}
		}
	}
	err = f.Print(w, all, func(w io.Writer) error {
		for i := range all {
			if i > 0 {
				fmt.Fprintln(w)
			}
			if err := writeTxn(w, &all[i]); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return failures.Err()
}

func writeTxn(w io.Writer, t *txnDetail) error {
	fmt.Fprintf(w, "transactional id  %s\nstate             %s\nopen for          %s\ntime-out          %v\nproducer          %d\nepoch             %d\ncoordinator       %d\n",
		cli.Clean(t.TransactionalID), t.State, dash(t.openFor(time.Now())), time.Duration(t.TimeoutMs)*time.Millisecond, t.ProducerID, t.ProducerEpoch, t.Coordinator)
	if len(t.Partitions) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	table := cli.NewTable("TOPIC", "#PARTITION", "#OFFSET", "#WAITING")
	for _, p := range t.Partitions {
		offset, waiting := "", ""
		for _, o := range t.Open {
			if o.Topic == p.Topic && o.Partition == p.Partition {
				offset, waiting = fmt.Sprint(o.Offset), fmt.Sprint(o.Waiting)
			}
		}
		table.Row(p.Topic, p.Partition, offset, waiting)
	}
	return table.Write(w)
}

func newTxnsAbort(f *cli.Flags) *cobra.Command {
	return &cobra.Command{
		Use: "abort ID...", Short: "Abort the open transactions of transactional ids, and fence their producers", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: `Abort the open transactions of transactional ids, and fence their producers. A fenced producer
can no longer use the id and fails with an error. For transactions without an id, see find-hanging.`,
		RunE: func(cmd *cobra.Command, ids []string) error {
			return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, cl *kgo.Client) error {
				return abortTxns(ctx, f, adm, cl, ids, cmd.OutOrStdout())
			})
		},
		ValidArgsFunction: f.TransactionalIDs(),
	}
}

// A txnResult is the outcome for one transactional id.
type txnResult struct {
	TransactionalID string `json:"transactional_id"`
	Error           string `json:"error,omitempty"`
}

func abortTxns(ctx context.Context, f *cli.Flags, adm *kadm.Client, cl *kgo.Client, ids []string, w io.Writer) error {
	described, err := adm.DescribeTransactions(ctx, ids...) // fencing an unknown id would create it
	if err != nil {
		return err
	}
	all := []txnResult{}
	var failures cli.Failures
	for _, d := range described.Sorted() {
		err := d.Err
		if err == nil {
			err = fence(ctx, cl, &d)
		}
		failures.Add("transactional id "+d.TxnID, err)
		all = append(all, txnResult{d.TxnID, errorText(err)})
	}
	err = f.Print(w, all, func(w io.Writer) error {
		for _, t := range all {
			if t.Error == "" {
				fmt.Fprintf(w, "aborted %s\n", cli.Clean(t.TransactionalID))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return failures.Err()
}

// fence fences the producer of a transactional id, which aborts its open transaction.
func fence(ctx context.Context, cl *kgo.Client, d *kadm.DescribedTransaction) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &d.TxnID, max(1, d.TimeoutMillis)
	for {
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		err = kerr.ErrorForCode(resp.ErrorCode)
		if resp.ErrorCode != kerr.ConcurrentTransactions.Code {
			return err
		}
		select { // Apache Kafka has started the abort and expects a retry
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

func newTxnsFindHanging(f *cli.Flags) *cobra.Command {
	var topics []string
	var abort bool
	cmd := &cobra.Command{
		Use: "find-hanging", Short: "Find hanging transactions, which no coordinator will end", Args: cli.Args(cobra.NoArgs),
		Long: `Find transactions that are open in a partition, but unknown to every coordinator.
They block read_committed consumers indefinitely, and also groups whose offsets they contain.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
				return findHanging(ctx, f, adm, topics, abort, cmd.OutOrStdout())
			})
		},
	}
	cmd.Flags().StringSliceVarP(&topics, "topic", "t", nil, "only in these `topics`")
	cmd.Flags().BoolVar(&abort, "abort", false, "abort the transactions found")
	_ = cmd.RegisterFlagCompletionFunc("topic", f.Topics())
	return cmd
}

func findHanging(ctx context.Context, f *cli.Flags, adm *kadm.Client, topics []string, abort bool, w io.Writer) error {
	hanging, err := txns.FindHanging(ctx, adm, topics...)
	if err != nil {
		return err
	}
	if abort {
		if err := txns.Abort(ctx, adm, hanging...); err != nil {
			return err
		}
	}
	now := time.Now()
	return f.Print(w, hanging, func(w io.Writer) error {
		table := cli.NewTable("TOPIC", "#PARTITION", "#OFFSET", "#WAITING", "LAST WRITE", "#PRODUCER", "#EPOCH")
		for _, o := range hanging {
			ago := since(o.LastWrite, now)
			if ago != "" {
				ago += " ago"
			}
			table.Row(o.Topic, o.Partition, o.Offset, o.Waiting, ago, o.ProducerID, o.ProducerEpoch)
		}
		return table.Write(w)
	})
}
