// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/history/filetopic"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// A File binds a topic to files. docs/guide/files.md has the formats and the options.
type File struct {
	Topic string
	// Path is a file, or "-" for standard input or output. An input can also be a directory or a glob pattern.
	Path string
	// Options are those of the flags --input and --output, such as "key" and "time". Default: none.
	Options map[string]string
}

// Files are the inputs and outputs of [RunFiles]. A topic may have several of each.
type Files struct{ Inputs, Outputs []File }

// RunFiles runs t over files: it processes the rows of the inputs in the order of their event times, closes all
// windows, and then replaces the output files. Each of them is always either the old file or the complete new one.
//
// The run starts without state, and has a broker and stores of its own. They are in a temporary directory within
// cfg.Data, or else within the system's temporary directory. RunFiles ignores cfg.Brokers and cfg.Engine.Stores, does
// not run the connectors of t, and registers no schemas. No other run may use t at the same time.
func RunFiles(ctx context.Context, t *processor.Topology, cfg Config, files Files) (summary processor.Summary, _ error) {
	err := files.run(ctx, t, cfg, io.Discard, func(cfg Config) (err error) {
		summary, err = RunToEnd(ctx, t, cfg, processor.End{Finish: true})
		return err
	})
	return summary, err
}

// run loads the inputs into a private broker, lets process run t on it, and saves the outputs.
func (f Files) run(ctx context.Context, t *processor.Topology, cfg Config, terminal io.Writer, process func(Config) error) (err error) {
	if err := t.Check(); err != nil {
		return err
	}
	graph, e := plan.GraphOf(t), &cfg.Engine
	log := cmp.Or(e.Logger, slog.Default())
	job, err := filetopic.NewJob(graph, plan.PoliciesOf(&e.OnDecodeError, &e.OnProcessError, &e.OnProduceError), bindings(f.Inputs), bindings(f.Outputs))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, job.Close()) }()
	if graph.Connectors != nil {
		log.Warn("the program's connectors do not run over files")
	}
	defer graph.Isolate()()
	defer graph.OrderUpdates()()
	for _, registry := range graph.Schemas.Registries() {
		restore, err := registry.ReadOnly()
		if err != nil {
			return err
		}
		defer restore()
	}
	logUnbound(log, job)
	dir, err := newScratch(cmp.Or(cfg.Data, os.TempDir()))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.remove()) }()
	cfg.Data, cfg.Partitions = dir.path, cmp.Or(cfg.Partitions, 4)
	b, err := openPrivateBroker(ctx, broker.Config{
		Dir: filepath.Join(dir.path, "broker"), Logger: slog.New(warnings{log.Handler()}),
		AutoCreateTopics: true, NumPartitions: cfg.Partitions, OffsetsPartitions: 1, TransactionPartitions: 1,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	cfg = cfg.on(b)
	env := filetopic.Env{
		Client: []kgo.Opt{kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial), kgo.DisableClientMetrics()}, Partitions: cfg.Partitions,
		Dir: dir.path, Log: log, Status: statusline.New(terminal),
	}
	if err := job.Load(ctx, env); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	if err := cmp.Or(process(cfg), context.Cause(ctx)); err != nil {
		return err
	}
	if err := job.Save(ctx, env); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func bindings(files []File) (all []filetopic.Binding) {
	for _, f := range files {
		all = append(all, filetopic.Binding(f))
	}
	return all
}

func logUnbound(log *slog.Logger, job *filetopic.Job) {
	inputs, outputs := job.Unbound()
	if len(inputs) > 0 {
		log.Warn("input topics without a file are empty", "topics", inputs)
	}
	if len(outputs) > 0 {
		log.Info("output topics without a file are discarded", "topics", outputs)
	}
}

// on returns c for a run that is alone on b, without the settings that tie it to a cluster, to stores or to the clock.
func (c Config) on(b *broker.Broker) Config {
	e := &c.Engine
	c.OnStart = nil // its work belongs to the live run
	c.Brokers, e.Dial, e.TLS, e.SASL, e.Client, e.ReplicationFactor = b.Bootstrap(), b.Dial, nil, processor.SASL{}, nil, 0
	e.Stores, e.Standbys, e.StayOnClose, e.SourceIdleness, e.EmitInterval, e.OnFailure = nil, 0, false, 0, 0, processor.StopApp
	return c
}

// fileFlags are the flags that bind topics to files.
type fileFlags struct{ Files }

func (f *fileFlags) define(fs *flag.FlagSet) {
	f.Files = Files{} // the flags are defined again before their recorded values are applied
	fs.Var((*fileList)(&f.Inputs), "input", "`topic=path`[,key=column,...] reads a topic from a file, directory or glob; the program runs apart from its live state, and exits; repeatable")
	fs.Var((*fileList)(&f.Outputs), "output", "`topic=path` writes a topic to a file at the end of a run with --input; repeatable")
}

func (f *fileFlags) wanted() bool { return len(f.Inputs)+len(f.Outputs) > 0 }

// A fileList is the value of --input or --output.
type fileList []File

func (*fileList) String() string { return "" }

func (l *fileList) Set(text string) error {
	b, err := filetopic.Parse(text)
	*l = append(*l, File(b))
	return err
}

// runFiles is [RunFiles] with the flags' settings. It serves only the addresses that flags name, because the program's
// defaults belong to its live run.
func (s *settings) runFiles(ctx context.Context, t *processor.Topology) error {
	switch {
	case len(s.files.Inputs) == 0:
		return errors.New("--output needs --input")
	case s.given["brokers"] != nil:
		return errors.New("--input runs on a broker of its own: remove --brokers and $MILLRACE_BROKERS")
	}
	cfg := s.Config
	if s.given["http"] == nil {
		cfg.HTTP = ""
	}
	if s.given["metrics"] == nil {
		cfg.Metrics = ""
	}
	end, _ := s.end.get()
	end.Finish = end.Finish || s.given["until"] == nil && s.given["until-end"] == nil
	return s.files.run(ctx, t, cfg, os.Stderr, func(cfg Config) error { return s.runToEnd(ctx, t, cfg, end) })
}
