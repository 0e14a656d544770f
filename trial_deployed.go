// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// contactBound is how long a trial waits for the first response of the deployed brokers.
const contactBound = 10 * time.Second

// connectDeployed connects to the brokers of the deployed application. Without cfg.Brokers, that is the bundled broker:
// at cfg.Listen while the program runs, and otherwise a copy of its data in the directory scratch.
func connectDeployed(ctx context.Context, app string, cfg Config, scratch string, log *slog.Logger) (_ *kafkaio.Kafka, leave func(), _ error) {
	engine, closeBroker := cfg.Engine, func() error { return nil }
	engine.Brokers, engine.Logger = cfg.Brokers, log
	switch stopped := filepath.Join(cfg.Data, "broker"); {
	case len(cfg.Brokers) > 0:
	case cfg.Data != "" && isUnlocked(filepath.Join(stopped, "lock")):
		copied := filepath.Join(scratch, "deployed") // opening the original would change it, and keep the program from starting
		if err := os.CopyFS(copied, os.DirFS(stopped)); err != nil {
			return nil, nil, fmt.Errorf("copy %s: %w", stopped, err)
		}
		b, err := openTrialBroker(ctx, copied, false, log)
		if err != nil {
			return nil, nil, err
		}
		engine.Brokers, engine.Dial, closeBroker = b.Bootstrap(), b.Dial, b.Close
	case cfg.Listen != "":
		engine.Brokers = []string{cfg.Listen}
	default:
		return nil, nil, errors.New("a trial needs the deployed application's Brokers, or its Listen address, or its Data if it is stopped")
	}
	deployed, err := kafkaio.Open(trialLink(app, engine))
	if err != nil {
		return nil, nil, errors.Join(err, closeBroker())
	}
	leave = func() {
		deployed.Close()
		_ = closeBroker() // its data is a copy
	}
	brief, cancel := context.WithTimeout(ctx, contactBound)
	defer cancel()
	if _, err := deployed.ID(brief); err != nil {
		leave()
		if brief.Err() != nil && ctx.Err() == nil {
			err = fmt.Errorf("no broker responds at %s: pass the deployed application's --brokers, or its --listen and --data", strings.Join(engine.Brokers, ","))
		}
		return nil, nil, err
	}
	return deployed, leave, nil
}

// isUnlocked reports whether a lock file exists and no process holds it.
func isUnlocked(path string) bool {
	if _, err := os.Lstat(path); err != nil {
		return false
	}
	lock, err := vfs.OS{}.Lock(path)
	return err == nil && lock.Close() == nil
}
