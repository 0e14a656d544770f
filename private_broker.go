// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strconv"

	"github.com/millrace/millrace/broker"
)

// openPrivateBroker opens the broker of one trial or run over files. It keeps records of any time. It does not sync,
// because no later run reads its logs.
func openPrivateBroker(ctx context.Context, cfg broker.Config) (*broker.Broker, error) {
	cfg.Flush = broker.FlushPolicy{Mode: broker.FlushOS}
	if err := errors.Join(cfg.Set("log.retention.ms", "-1"), cfg.Set("log.message.timestamp.after.max.ms", strconv.FormatInt(math.MaxInt64, 10))); err != nil {
		return nil, err
	}
	b, err := broker.Open(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("start a private broker: %w", err)
	}
	return b, nil
}

// warnings passes on only warnings and errors, unless the log is at the level of debugging.
type warnings struct{ slog.Handler }

func (w warnings) Enabled(ctx context.Context, level slog.Level) bool {
	return w.Handler.Enabled(ctx, slog.LevelDebug) || level >= slog.LevelWarn && w.Handler.Enabled(ctx, level)
}

func (w warnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warnings{w.Handler.WithAttrs(attrs)}
}

func (w warnings) WithGroup(name string) slog.Handler { return warnings{w.Handler.WithGroup(name)} }
