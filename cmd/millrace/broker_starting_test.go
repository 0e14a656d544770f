// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vnet"
	"github.com/millrace/millrace/internal/testkit"
)

func TestABrokerThatWaitsForItsClusterAnswersProbes(t *testing.T) {
	var log testkit.Log
	waits := make(chan struct{})
	dialed := sync.OnceFunc(func() { close(waits) })
	cfg := broker.Config{
		Dir: t.TempDir(), Listen: "b1:9092", Logger: slog.New(slog.NewTextHandler(&log, nil)),
		ListenFunc: func(_, addr string) (net.Listener, error) { return vnet.Listen(addr), nil },
		Cluster: broker.Cluster{
			Peers: []string{"b1", "b2", "b3"}, Addr: "b1", Secret: "a secret for the test",
			Dial: func(context.Context, string, string) (net.Conn, error) { dialed(); return nil, errors.New("down") },
		},
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		defer dialed()
		_ = runBroker(ctx, cfg, &brokerFlags{metrics: "127.0.0.1:0", pprof: true, memoryLimit: -1}, io.Discard) // it is cancelled
	})
	<-waits
	url := regexp.MustCompile(`http://[0-9.:]+`).FindString(log.String())
	for path, want := range map[string]string{"/healthz": "503 the broker is starting", "/metrics": "200 # HELP", "/debug/pprof/": "404 "} {
		resp, err := http.Get(url + path)
		if err != nil {
			t.Fatalf("%v, with the log\n%s", err, log.String())
		}
		body, err := io.ReadAll(resp.Body)
		if got := resp.Status[:4] + string(body); errors.Join(err, resp.Body.Close()) != nil || !strings.HasPrefix(got, want) {
			t.Errorf("%s: %.80s, %v; want %s", path, got, err, want)
		}
	}
}
