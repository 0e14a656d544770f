// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/decompress"
)

// consumeFlags are the flags of "consume".
type consumeFlags struct {
	offset, format, null, group string
	keys, values                string // names of types
	registry                    string
	partitions                  []int32
	count                       int64
	exit, committed, rawBytes   bool

	start   start
	key     byteType
	value   byteType
	schemas *schemaReader // nil without --registry
	print   func(dst []byte, r *kgo.Record) []byte
}

// NewConsume returns the command "millrace consume".
func NewConsume(f *cli.Flags) *cobra.Command {
	var c consumeFlags
	cmd := &cobra.Command{
		Use: "consume TOPIC...", Short: "Print the records of topics", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: "Print the records of topics. By default it prints all existing records and then waits for new\nones, until interrupted.\n\n" + formatHelp + `

With --json each record is an object on a line of its own.`,
		Example: `  millrace consume orders --offset end
  millrace consume orders --offset -10 --exit --format '%p:%o %k=%v\n'
  millrace consume orders --offset @2026-11-01T00:00:00Z --count 100 --json
  millrace consume word-counts --values int64 --format '%k %v\n'
  millrace consume orders --registry http://localhost:8081
  millrace consume orders --group billing`,
		RunE: func(cmd *cobra.Command, topics []string) error {
			if err := c.check(f.JSON); err != nil {
				return err
			}
			return consume(cmd.Context(), f, topics, &c, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
		ValidArgsFunction: f.Topics(),
	}
	f.Add(cmd)
	p := cmd.Flags()
	p.StringVarP(&c.offset, "offset", "o", "beginning", "where to start: beginning, end, an `offset`, -N for the last N of each partition, or @time; with --group, only for partitions without a committed offset")
	p.Int32SliceVarP(&c.partitions, "partition", "p", nil, "only these `partitions`")
	p.Int64VarP(&c.count, "count", "n", 0, "stop after this many records; 0: no limit")
	p.BoolVarP(&c.exit, "exit", "e", false, "stop at the current end of the topics")
	p.StringVarP(&c.format, "format", "f", `%v\n`, "output format of a record")
	p.StringVar(&c.keys, "keys", "text", "type of the keys: "+strings.Join(typeNames, ", "))
	p.StringVar(&c.values, "values", "text", "type of the values; see --keys")
	p.BoolVar(&c.rawBytes, "raw-bytes", false, rawBytesUsage)
	p.StringVar(&c.registry, "registry", "", "`URL` of a schema registry: print Avro, Protobuf and JSON Schema as JSON; credentials and TLS: $MILLRACE_REGISTRY_USER, _PASSWORD, _TOKEN, _HEADERS, _CA, _CERT, _KEY")
	p.StringVarP(&c.null, "null", "Z", "", "text to print for a null key or value")
	p.StringVarP(&c.group, "group", "g", "", "consume as a member of this group, and commit the offsets of printed records")
	p.BoolVar(&c.committed, "committed", true, "leave out records of open and aborted transactions; --committed=false shows them")
	for _, name := range []string{"keys", "values"} {
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(typeNames, cobra.ShellCompDirectiveNoFileComp))
	}
	_ = cmd.RegisterFlagCompletionFunc("group", f.Groups())
	_ = cmd.RegisterFlagCompletionFunc("offset", cobra.FixedCompletions([]string{"beginning", "end"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func (c *consumeFlags) check(asJSON bool) error {
	var err error
	if c.start, err = parseStart(c.offset, time.Now()); err != nil {
		return err
	}
	if c.count < 0 {
		return cli.Usagef("--count %d: must not be negative", c.count)
	}
	if c.group != "" && len(c.partitions) > 0 {
		return cli.Usagef("--partition cannot be combined with --group: the group assigns the partitions")
	}
	if c.key, err = parseType("keys", c.keys); err != nil {
		return err
	}
	if c.value, err = parseType("values", c.values); err != nil {
		return err
	}
	if c.registry != "" {
		if c.schemas, err = newSchemaReader(c.registry, c.rawBytes); err != nil {
			return err
		}
	}
	f, err := parseFormat(c.format, c.null)
	if err != nil {
		return err
	}
	c.print = f.appendTo
	if asJSON {
		c.print = appendJSON
	}
	return nil
}

// consume prints records until --count or --exit is satisfied, or ctx ends.
func consume(ctx context.Context, f *cli.Flags, topics []string, c *consumeFlags, out, errs io.Writer) error {
	var spans map[topicPartition]span
	err := f.Admin(ctx, func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) (err error) {
		spans, err = c.start.spans(ctx, adm, topics, c.partitions, c.committed)
		return err
	})
	if err != nil {
		return err
	}
	track := trackAll(spans)
	polling, stopPolling := context.WithCancel(ctx)
	defer stopPolling()
	opts := []kgo.Opt{kgo.KeepControlRecords(), kgo.FetchMaxWait(500 * time.Millisecond)}
	if c.committed {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if c.group != "" {
		track = newTracker(spans)
		opts = append(opts, track.groupOptions(c.group, spans, func() {
			if c.exit { // no record would end the poll
				stopPolling()
			}
		})...)
		opts = append(opts, kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(c.start.reset()),
			kgo.AutoCommitMarks(), kgo.BlockRebalanceOnPoll())
	} else {
		opts = append(opts, kgo.ConsumePartitions(offsets(spans)))
	}
	if c.exit && track.done() {
		return nil
	}
	cl, err := f.Consumer(ctx, opts...)
	if err != nil {
		return err
	}
	defer cl.CloseAllowingRebalance()
	p := &printer{c: c, cl: cl, track: track, out: bufio.NewWriterSize(out, 64<<10), progress: statusline.New(errs)}
	if statusline.IsTerminal(out) {
		p.progress = statusline.New(nil) // the printed records already show progress
	}
	if c.schemas == nil && c.value == nil && !f.JSON {
		p.hints = errs
	}
	err = p.run(ctx, polling)
	p.progress.Clear()
	if c.group != "" {
		err = errors.Join(err, p.commit(ctx, f.Timeout))
	}
	return err
}

func offsets(spans map[topicPartition]span) map[string]map[int32]kgo.Offset {
	all := make(map[string]map[int32]kgo.Offset)
	for tp, s := range spans {
		if all[tp.topic] == nil {
			all[tp.topic] = make(map[int32]kgo.Offset)
		}
		all[tp.topic][tp.partition] = kgo.NewOffset().At(s.from)
	}
	return all
}

// A printer prints the records that a client fetches.
type printer struct {
	c        *consumeFlags
	cl       *decompress.Consumer
	track    *tracker
	out      *bufio.Writer
	progress *statusline.Line
	hints    io.Writer // receives the hint about --registry; nil once it is printed, or if it is not needed

	printed int64
	line    []byte
}

// run prints until it is done, or until polling ends. Without --exit or --count, an interrupt is the normal way to
// stop, and not an error.
func (p *printer) run(ctx, polling context.Context) error {
	for polling.Err() == nil {
		if p.c.exit && p.track.done() {
			return nil
		}
		fetches := p.cl.PollFetches(polling)
		done, err := p.all(fetches)
		if p.c.group != "" {
			p.cl.AllowRebalance()
		}
		// Flush even after a failure, because the offsets of these records will be committed.
		if flushed := p.out.Flush(); err == nil {
			err = flushed
		}
		if done || err != nil {
			return err
		}
		p.progress.Show("%d records", p.printed)
	}
	if p.c.exit || p.c.count > 0 {
		return ctx.Err()
	}
	return nil
}

// all prints the fetched records. The result done is true if the command should stop.
func (p *printer) all(fetches kgo.Fetches) (done bool, err error) {
	for _, e := range fetches.Errors() {
		switch {
		case errors.Is(e.Err, context.DeadlineExceeded), errors.Is(e.Err, context.Canceled):
		case e.Topic == "": // an error of the group
			return true, clientconfig.Needs("READ", e.Err)
		default:
			return true, fmt.Errorf("fetch %s:%d: %w", e.Topic, e.Partition, clientconfig.Needs("READ", e.Err))
		}
	}
	for it := fetches.RecordIter(); !it.Done(); {
		r := it.Next()
		if before := p.track.seen(r); p.c.exit && !before {
			continue
		}
		if !r.Attrs.IsControl() {
			if p.hints != nil && namesSchema(r) {
				fmt.Fprintf(p.hints, "millrace: values of %s seem to have a schema: --registry URL prints them as JSON\n", cli.Clean(r.Topic))
				p.hints = nil
			}
			key, value := p.c.schemas.types(r, p.c.key, p.c.value)
			if err := readTypes(r, key, value); err != nil {
				return true, err
			}
			p.line = p.c.print(p.line[:0], r)
			if _, err := p.out.Write(p.line); err != nil {
				return true, err
			}
			p.printed++
		}
		p.cl.MarkCommitRecords(r)
		if p.c.count > 0 && p.printed >= p.c.count {
			return true, nil
		}
	}
	return false, nil
}

// commit commits the offsets of the printed records, even after an interrupt.
func (p *printer) commit(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	if err := p.cl.CommitMarkedOffsets(ctx); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}
