// SPDX-License-Identifier: Apache-2.0

// Leaderboard shows a game's best players live on a web page, by querying the topology's table.
//
//	go run ./examples/leaderboard
//
// Then open http://127.0.0.1:8092/game/. Players see their new total immediately, because the query waits for the record
// that was just written (query.After). The board watches the table for changes. With --brokers, several instances share
// the work, and each instance's page shows all players.
package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"strings"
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
	t, totals := topology()
	millrace.MainWith(t, millrace.Config{OnStart: func(ctx context.Context, in *millrace.Instance) error {
		return serve(ctx, in, totals)
	}})
}

// serve serves the game and keeps its board up to date, until ctx ends.
func serve(ctx context.Context, in *millrace.Instance, totals *ktable.KTable[string, int64]) error {
	client, err := in.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()
	g := &game{client: client, totals: query.Table(in.App, totals), board: newBoard()}
	if err := in.Handle("/game/", g.routes()); err != nil {
		return err
	}
	return g.board.follow(ctx, g.totals)
}

// A game serves the page's HTTP requests.
type game struct {
	client *kgo.Client
	totals query.Rows[string, int64]
	board  *board
}

func (g *game) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /game/{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = w.Write(page)
	})
	mux.HandleFunc("GET /game/board", g.board.serve)
	mux.HandleFunc("POST /game/play", g.play)
	return mux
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
