// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/topics"
)

// The broker's log level as a config (KIP-412). There is only the root logger. As in Kafka, a change lasts until the
// broker stops.

const rootLogger = "root"

// logLevels are Kafka's level names, in ascending order.
var logLevels = []string{"TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"}

func slogLevel(name string) slog.Level {
	const step = slog.LevelWarn - slog.LevelInfo
	return step * slog.Level(slices.Index(logLevels, name)-slices.Index(logLevels, "INFO"))
}

// logLevel returns the name of the lowest level that is logged.
func (h *configAPI) logLevel() (name string) {
	for _, name = range logLevels {
		if h.log.Enabled(context.Background(), slogLevel(name)) {
			break
		}
	}
	return name
}

func (h *configAPI) describeLogLevel(node string) ([]describedConfig, error) {
	if err := h.checkNode(node, "Broker", "Unexpected broker id, expected %d but received %s"); err != nil {
		return nil, err
	}
	return []describedConfig{{Name: rootLogger, Value: new(h.logLevel()), Source: kmsg.ConfigSourceDynamicBrokerLoggerConfig, Documentation: new("")}}, nil
}

func checkLogLevel(c *kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
	switch {
	case c.Op != kmsg.IncrementalAlterConfigOpSet:
		return invalidRequest("%v operation is not allowed for the BROKER_LOGGER resource", c.Op)
	case c.Name != rootLogger:
		return refusal.New(kerr.InvalidConfig, "Logger %s does not exist!", c.Name)
	case !slices.Contains(logLevels, *c.Value):
		return refusal.New(kerr.InvalidConfig, "Cannot set the log level of %s to %s as it is not a supported log level. Valid log levels are %s",
			c.Name, *c.Value, strings.Join(slices.Sorted(slices.Values(logLevels)), ", "))
	}
	return nil
}

func (h *configAPI) changeLogLevel(node string, change topics.ConfigChange, validateOnly bool) error {
	if err := h.checkNode(node, "Node", "Unexpected node id. Expected %d, but received %s"); err != nil {
		return err
	}
	set, err := change(map[string]string{rootLogger: h.logLevel()})
	if err == nil && set[rootLogger] == "" {
		err = invalidRequest("Removing the log level of the root logger is not allowed")
	}
	if err != nil || validateOnly {
		return err
	}
	h.log.Warn("changing the log level", "to", set[rootLogger])
	h.hooks.SetLogLevel(slogLevel(set[rootLogger]))
	return nil
}
