// SPDX-License-Identifier: Apache-2.0

package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// NewProduce returns the command "millrace produce".
func NewProduce(f *cli.Flags) *cobra.Command {
	var in input
	var how cli.Producing
	var rate float64
	var schema schemaFlags
	cmd := &cobra.Command{
		Use: "produce TOPIC", Short: "Write lines of standard input to a topic", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Write each line of standard input to a topic as one record, and report how many were
acknowledged. The command stops at the first record that fails. If standard input is a
file, all of its lines are checked before the first is sent.

A byte-order mark is dropped, and UTF-16 with a byte-order mark is converted to UTF-8. If the
input has no line feed at all, carriage returns end the lines. With keys, and with
--input json, blank lines are skipped.

With --input json, a line is an object with "key", "value", "headers", "partition" and
"timestamp". A key or value that is an object, a list or a number is sent as its JSON text.

With --schema, values or keys are read as JSON and encoded with the latest schema of their
subject: Avro, Protobuf or JSON Schema.`,
		Example: `  printf 'alice:1\nbob:2\n' | millrace produce orders --key-separator :
  echo '{"item":"tea"}' | millrace produce orders --schema value --registry http://localhost:8081
  millrace consume orders --json --exit | millrace produce copy --input json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if rate < 0 {
				return cli.Usagef("--rate %v: must not be negative", rate)
			}
			if err := in.check(); err != nil {
				return err
			}
			var err error
			if in.encodeKey, in.encodeValue, err = schema.encoders(cmd, args[0]); err != nil {
				return err
			}
			if err := in.checkFile(cmd.Context(), cmd.InOrStdin()); err != nil {
				return err
			}
			return sendLines(cmd, f, args[0], &in, &how, rate)
		},
		ValidArgsFunction: cli.First(f.Topics()),
	}
	f.Add(cmd)
	in.add(cmd)
	schema.add(cmd)
	how.Add(cmd, 5*time.Millisecond)
	cmd.Flags().Lookup("batch-bytes").Usage += "; without this flag, the topic's max.message.bytes if that is larger"
	cmd.Flags().Float64Var(&rate, "rate", 0, "records per second; 0: unlimited")
	return cmd
}

// sendLines produces the lines of standard input and prints the report. The caller must have validated the input flags.
func sendLines(cmd *cobra.Command, f *cli.Flags, topic string, in *input, how *cli.Producing, rate float64) error {
	opts, err := how.Options()
	if err != nil {
		return err
	}
	var batchBytes atomic.Int32
	batchBytes.Store(how.BatchBytes)
	opts = append(opts, kgo.DefaultProduceTopic(topic), kgo.UnknownTopicRetries(0))
	if in.kind == "lines" {
		opts = append(opts, kgo.RecordDeliveryTimeout(f.Timeout))
	}
	if in.manual() {
		opts = append(opts, kgo.RecordPartitioner(mixedPartitioner()))
	}
	opts = append(opts, kgo.ProducerBatchMaxBytesFn(func(string) int32 { return batchBytes.Load() }))
	cl, err := f.Client(cmd.Context(), opts...)
	if err != nil {
		return err
	}
	defer cl.Close()
	if !cmd.Flags().Changed("batch-bytes") {
		batchBytes.Store(max(how.BatchBytes, topicLimit(cmd.Context(), cl, topic, f.Timeout)))
	}
	p := &producer{cl: cl, batchBytes: int(batchBytes.Load()), rate: rate, timeout: f.Timeout, progress: statusline.New(cmd.ErrOrStderr())}
	lines := in.open(cmd.InOrStdin())
	defer lines.close()
	err = p.run(cmd.Context(), lines)
	return p.report(f, cmd.OutOrStdout(), topic, err)
}

// topicLimit returns a topic's max.message.bytes, capped at the size that fits into a request, or 0 if the cluster does
// not report it.
func topicLimit(ctx context.Context, cl *kgo.Client, topic string, timeout time.Duration) int32 {
	const mostBytes = 96 << 20 // below the 100 MiB that clients and brokers allow a request by default
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	described, _ := kadm.NewClient(cl).DescribeTopicConfigs(ctx, topic) // the user may have only write permission
	for _, t := range described {
		for _, c := range t.Configs {
			if n, err := strconv.ParseInt(c.MaybeValue(), 10, 32); err == nil && c.Key == "max.message.bytes" {
				return int32(min(n, mostBytes))
			}
		}
	}
	return 0
}

// A producer sends records and tracks their acknowledgements.
type producer struct {
	cl         *kgo.Client
	batchBytes int
	rate       float64
	timeout    time.Duration // of a record
	progress   *statusline.Line

	mu    sync.Mutex
	acked int64
	bytes int64           // keys and values acknowledged
	last  map[int32]int64 // last acknowledged offset, by partition
	err   error           // the first error
}

// run sends all records of lines, and waits for the acknowledgements.
func (p *producer) run(ctx context.Context, lines *reader) error {
	failed, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(failed, lines.close)()
	pace := cli.NewPace(p.rate)
	var sent int64
	var ended error
	for ended == nil {
		var r *kgo.Record
		if r, ended = lines.next(failed); ended != nil {
			break
		}
		if ended = pace.Wait(failed, sent); ended != nil {
			break
		}
		sent++
		size := len(r.Key) + len(r.Value)
		delivery, cancel := p.delivery(ctx, r)
		p.cl.Produce(delivery, r, func(_ *kgo.Record, err error) {
			cancel()
			if p.done(r, size, err) {
				stop()
			}
		})
		p.progress.Show("%d records sent", sent)
	}
	// Records that were already read must be delivered, even after an interrupt.
	flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
	defer cancel()
	if err := p.cl.Flush(flushing); err != nil {
		return fmt.Errorf("wait for acknowledgements: %w", err)
	}
	p.progress.Clear()
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.err != nil:
		return fmt.Errorf("produce: %w", clientconfig.Needs("WRITE", p.err))
	case ended == io.EOF: //nolint:errorlint // next never wraps io.EOF
		return nil
	default:
		return ended
	}
}

// delivery returns the context for sending a record. It ignores interrupts, because a record that was read must be
// delivered. If the record has its own timestamp, the context also has a timeout. kgo's delivery timeout does not work
// for such a record, because it counts from the timestamp.
func (p *producer) delivery(ctx context.Context, r *kgo.Record) (context.Context, context.CancelFunc) {
	ctx = context.WithoutCancel(ctx)
	if r.Timestamp.IsZero() {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, p.timeout)
}

// flushTimeout bounds the final wait for acknowledgements. Each record also has --timeout, which is usually shorter.
const flushTimeout = 5 * time.Minute

// done records the result of one record. It reports whether the record failed.
func (p *producer) done(r *kgo.Record, size int, err error) (failed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			err = fmt.Errorf("topic %s does not exist: create it with millrace topics create (%w)", cli.Clean(r.Topic), err)
		}
		if errors.Is(err, kerr.MessageTooLarge) && batchSize(r) > p.batchBytes {
			err = fmt.Errorf("%s: a record of %d bytes does not fit into a batch of %d: raise the topic's max.message.bytes, or --batch-bytes if the topic allows more",
				kerr.MessageTooLarge.Message, size, p.batchBytes)
		}
		if p.err == nil {
			p.err = err
		}
		return true
	}
	if p.last == nil {
		p.last = map[int32]int64{}
	}
	p.last[r.Partition] = max(p.last[r.Partition], r.Offset)
	p.acked++
	p.bytes += int64(size)
	return false
}

// batchSize returns an upper bound on the size of a batch with one record.
func batchSize(r *kgo.Record) int {
	const batchFraming, headerFraming = 100, 10
	size := batchFraming + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += headerFraming + len(h.Key) + len(h.Value)
	}
	return size
}

// report prints the acknowledged totals, even if the run ended with err.
func (p *producer) report(f *cli.Flags, w io.Writer, topic string, err error) error {
	v := struct {
		Topic   string `json:"topic"`
		Records int64  `json:"records"`
		Bytes   int64  `json:"bytes"` // of keys and values
		// Last names the last record of each partition. An interactive query accepts it as its "after" parameter.
		Last  []string `json:"last,omitempty"`
		Error string   `json:"error,omitempty"`
	}{Topic: topic, Records: p.acked, Bytes: p.bytes}
	for _, partition := range slices.Sorted(maps.Keys(p.last)) {
		v.Last = append(v.Last, fmt.Sprintf("%s:%d:%d", topic, partition, p.last[partition]))
	}
	if err != nil {
		v.Error = err.Error()
	}
	printed := f.Print(w, v, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s to %s\n", cli.Count(v.Records, "record"), cli.Clean(topic))
		return err
	})
	if err != nil {
		return err
	}
	return printed
}
