// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/history/trialrun"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/trial"
)

// Trial runs t over the history of the deployed application with the same id, and reports the rows that differ. cfg is
// the configuration of that application. Trial only reads its cluster, and runs t on a private broker in a temporary
// directory, without Foreach, TryForeach, Peek, connectors and wall-clock timers. See docs/guide/trial.md.
//
// t must not have been started. Differences are not an error. With [trial.ErrNothingCompared], the report is valid too.
func Trial(ctx context.Context, t *processor.Topology, cfg Config, options trial.Options) (trial.Report, error) {
	return watchTrial(ctx, t, cfg, options, func(context.Context, *processor.App) {})
}

// watchTrial is Trial with a function that shows the progress of each run.
func watchTrial(ctx context.Context, t *processor.Topology, cfg Config, options trial.Options, watch func(context.Context, *processor.App)) (_ trial.Report, err error) {
	if err := t.Check(); err != nil {
		return trial.Report{}, err
	}
	if !options.From.IsZero() && !options.Until.IsZero() && !options.From.Before(options.Until) {
		return trial.Report{}, errors.New("the range of the trial is empty: its start is not before its end")
	}
	if options.Rule != nil && options.Savepoint != "" {
		return trial.Report{}, errors.New("the trial of a rule starts without state, so it takes no savepoint")
	}
	log := cmp.Or(cfg.Engine.Logger, slog.Default())
	quiet := slog.New(warnings{log.Handler()})
	dir, err := newScratch(os.TempDir())
	if err != nil {
		return trial.Report{}, err
	}
	defer func() { err = errors.Join(err, dir.remove()) }()

	deployed, leave, err := connectDeployed(ctx, t.ApplicationID(), cfg, dir.path, quiet)
	if err != nil {
		return trial.Report{}, err
	}
	defer leave()
	private, err := openTrialBroker(ctx, filepath.Join(dir.path, "broker"), true, quiet)
	if err != nil {
		return trial.Report{}, err
	}
	defer func() { err = errors.Join(err, private.Close()) }()
	engine := trialEngine(cfg.Engine)
	engine.Brokers, engine.Dial, engine.Stores, engine.Logger = private.Bootstrap(), private.Dial, Stores(dir.path), quiet
	rows := statestore.BackendOf(Stores(filepath.Join(dir.path, "rows")))
	defer func() { err = errors.Join(err, engine.Stores.Close(), rows.Close()) }()
	return trialrun.Run(ctx, t, trialrun.Config{
		Options: options, Deployed: deployed, Private: trialLink(t.ApplicationID(), engine), Engine: engine, Rows: rows, Log: log, Watch: watch,
	})
}

// trialEngine returns the settings that affect results or resources. The others concern the deployed cluster, other
// instances or the wall clock.
func trialEngine(c processor.Config) processor.Config {
	return processor.Config{
		Guarantee: c.Guarantee, Workers: c.Workers, OpenBytes: c.OpenBytes, MemoryLimit: c.MemoryLimit, MaxRecordBytes: c.MaxRecordBytes,
		MaxAhead: c.MaxAhead, OnStoreChange: c.OnStoreChange, Interceptors: c.Interceptors,
		OnDecodeError: c.OnDecodeError, OnProcessError: c.OnProcessError, OnProduceError: c.OnProduceError,
	}
}

// openTrialBroker opens a private broker that neither deletes nor compacts records.
func openTrialBroker(ctx context.Context, dir string, createsTopics bool, log *slog.Logger) (*broker.Broker, error) {
	const never = 100 * 365 * 24 * time.Hour
	return openPrivateBroker(ctx, broker.Config{
		Dir: dir, AutoCreateTopics: createsTopics, RetentionCheckInterval: never, CleanerBackoff: never, OffsetsRetention: never, Logger: log,
	})
}

func trialLink(app string, c processor.Config) kafkaio.Config {
	return kafkaio.Config{
		Brokers: c.Brokers, Group: app, ClientID: cmp.Or(c.ClientID, app) + "-trial", TLS: c.TLS, SASL: clientconfig.SASL(c.SASL),
		Dialer: c.Dial, Extra: c.Client, Log: c.Logger, NoAutoCreate: true, ReadMemory: 8 << 20, MaxInFlight: 8 << 20,
	}
}
