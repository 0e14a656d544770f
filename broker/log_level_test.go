// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
)

func TestLevelOfTheLogChangesAtRunTime(t *testing.T) {
	var log bytes.Buffer
	b := open(t, broker.Config{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	c := dial(t, b)
	for _, level := range []string{"INFO", "ERROR"} {
		set(c, kmsg.ConfigResourceTypeBrokerLogger, "1", "root", level)
		mustCreate(c, "at-"+level, 1)
		if got := described(c, kmsg.ConfigResourceTypeBrokerLogger, "1"); !strings.HasPrefix(got[0], "root="+level) {
			t.Errorf("described %q, want %s", got, level)
		}
	}
	b.Close()
	if text := log.String(); !strings.Contains(text, "at-INFO") || strings.Contains(text, "at-ERROR") {
		t.Errorf("want only the topic at-INFO in the log:\n%s", text)
	}
}
