// SPDX-License-Identifier: Apache-2.0

package rest

import (
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/app/version"
)

// apiVersion is the Kafka Connect release whose API this package implements. Consoles use it to choose their requests.
const apiVersion = "4.4.0"

func (a *api) root(r *http.Request) (int, any, error) {
	id, err := a.w.ClusterID(r.Context())
	return http.StatusOK, map[string]string{"version": apiVersion, "commit": "millrace " + version.Line(), "kafka_cluster_id": id}, err
}

func (a *api) health(*http.Request) (int, any, error) {
	if err := a.w.Ready(); err != nil {
		return http.StatusServiceUnavailable, map[string]string{"status": "starting", "message": err.Error()}, nil
	}
	return http.StatusOK, map[string]string{"status": "healthy", "message": "The worker is a member of its group."}, nil
}

// rootLogger is the name of the only logger that /admin/loggers offers.
const rootLogger = "root"

type level struct {
	Level    string `json:"level"`
	Modified *int64 `json:"last_modified"`
}

func (a *api) loggers(*http.Request) (int, any, error) {
	all := map[string]level{}
	if a.Level != nil {
		all[rootLogger] = level{a.Level.Level().String(), a.levelSet.Load()}
	}
	return http.StatusOK, all, nil
}

func (a *api) logger(r *http.Request) (int, any, error) {
	if name := r.PathValue("logger"); a.Level == nil || !strings.EqualFold(name, rootLogger) {
		return 0, nil, httpError(http.StatusNotFound, "Logger %s not found", name)
	}
	return http.StatusOK, level{a.Level.Level().String(), a.levelSet.Load()}, nil
}

func (a *api) setLevel(r *http.Request) (int, any, error) {
	var body level
	if _, _, err := a.logger(r); err != nil {
		return 0, nil, err
	}
	if err := decode(r, &body); err != nil {
		return 0, nil, err
	}
	if strings.EqualFold(r.URL.Query().Get("scope"), "cluster") {
		return 0, nil, httpError(http.StatusBadRequest, "A level is set for one worker at a time: leave scope=cluster out")
	}
	to, ok := map[string]slog.Level{
		"TRACE": slog.LevelDebug, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo, "WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": slog.LevelError,
	}[strings.ToUpper(body.Level)]
	if !ok {
		return 0, nil, httpError(http.StatusBadRequest, "The level %q is not DEBUG, INFO, WARN or ERROR", body.Level)
	}
	a.Level.Set(to)
	a.levelSet.Store(new(time.Now().UnixMilli()))
	return http.StatusOK, []string{rootLogger}, nil
}
