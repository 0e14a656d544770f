// SPDX-License-Identifier: Apache-2.0

// Leaderboard shows a game's best players live on a web page, by querying the topology's table.
//
//	go run ./examples/leaderboard
//
// Then open http://127.0.0.1:8080. Players see their new total immediately, because the query waits for the record that
// was just written (query.After). The board watches the table for changes. With --brokers, several instances share the
// work, and each instance's page shows all players.
package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
)

// Points is the input topic: points won, keyed by player.
var Points = topic.Of[string, int64]("points")

func topology() (*processor.Topology, *ktable.KTable[string, int64]) {
	t := processor.NewTopology("leaderboard")
	return t, kstream.From(t, Points).GroupByKey().Aggregate("totals", agg.Sum(func(won int64) int64 { return won }))
}

//go:embed page.html
var page []byte

func main() {
	cfg := millrace.Config{HTTP: "127.0.0.1:0"}
	at := flag.String("page", "127.0.0.1:8080", "`host:port` of the web page")
	flag.StringVar(&cfg.Data, "data", "leaderboard-data", "`folder` of logs and stores")
	flag.Func("brokers", "addresses `host:port,...` of a Kafka cluster; without it a broker runs in this process", func(list string) error {
		cfg.Brokers = strings.Split(list, ",")
		return nil
	})
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := run(ctx, cfg, *at)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "leaderboard:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, cfg millrace.Config, at string) (err error) {
	t, totals := topology()
	app, err := millrace.Start(ctx, t, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, app.Close(context.WithoutCancel(ctx))) }()
	client, err := app.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()
	g := &game{client: client, totals: query.Table(app.App, totals), board: newBoard()}
	server := &http.Server{Addr: at, Handler: g.routes(), ReadHeaderTimeout: 5 * time.Second}
	ctx, fail := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	running.Go(func() { fail(g.board.follow(ctx, g.totals)) })
	running.Go(func() { fail(server.ListenAndServe()) })
	fmt.Printf("open http://%s; the console is at %s\n", at, app.ConsoleURL())
	<-ctx.Done()
	err = errors.Join(context.Cause(ctx), server.Close())
	running.Wait()
	if errors.Is(err, context.Canceled) { // it was interrupted
		return nil
	}
	return err
}

// A game serves the page's HTTP requests.
type game struct {
	client *kgo.Client
	totals query.Rows[string, int64]
	board  *board
}

func (g *game) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = w.Write(page)
	})
	mux.HandleFunc("GET /board", g.board.serve)
	mux.HandleFunc("POST /play", g.play)
	return http.NewCrossOriginProtection().Handler(mux)
}

// play awards random points to a player, and responds with the new total.
func (g *game) play(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
	defer cancel()
	player := strings.TrimSpace(r.FormValue("player"))
	if player == "" || len(player) > 30 {
		http.Error(w, "a name has 1 to 30 letters", http.StatusBadRequest)
		return
	}
	won := 1 + rand.Int64N(6)
	key, err := Points.KeySerde().Encode(player)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	value, err := Points.ValueSerde().Encode(won)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	record, err := g.client.ProduceSync(ctx, &kgo.Record{Topic: Points.Name(), Key: key, Value: value}).First()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	total, _, err := g.totals.Get(ctx, player, query.After(record.Topic, record.Partition, record.Offset))
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]int64{"won": won, "total": total})
}
