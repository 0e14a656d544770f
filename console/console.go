// SPDX-License-Identifier: Apache-2.0

package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/console/internal/application"
	"github.com/millrace/millrace/console/internal/cluster"
	"github.com/millrace/millrace/console/internal/pages"
	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/serde/schema"
)

// A Console is the [http.Handler] that serves the web pages and the JSON API. It must be closed.
type Console struct {
	handler  http.Handler
	requests *requests
	cluster  *cluster.Cluster
	copies   *application.Snapshots // nil without an application
	stop     context.CancelFunc
	running  sync.WaitGroup
	control  bool
	mux      *http.ServeMux
	sql      bool // ServeSQL was called
}

// An Option configures a Console.
type Option func(*Console)

// Control allows the console's clients to replay dead letters and to import rows. Set it on every instance of the
// application.
func Control() Option { return func(c *Console) { c.control = true } }

// New returns the console of a running application.
func New(app *processor.App, options ...Option) (*Console, error) {
	c, mux := newConsole()
	for _, o := range options {
		o(c)
	}
	engine := instance.Of(app).Engine
	p := engine.Plan()
	known := cluster.Application{Encodings: encodings(p), DeadLetters: engine.DeadLetters(), Replays: p.Replays()}
	if err := c.serveCluster(mux, app.NewClient, known); err != nil {
		return nil, err
	}
	if own := p.Schemas.Registries(); len(own) > 0 {
		client, _ := own[0].(*schemaclient.Client) // the only implementation
		c.cluster.UseRegistry(client)
	}
	monitor, err := application.NewMonitor(app)
	if err != nil {
		c.cluster.Close()
		return nil, err
	}
	history := application.NewHistory(monitor)
	ctx, stop := context.WithCancel(context.Background())
	c.stop = stop
	c.running.Go(func() {
		defer monitor.Close()
		history.Run(ctx)
	})
	c.serveApplication(mux, app, monitor, history)
	mux.Handle("/peers/", query.Handler(app))
	c.handler = c.requests.count(guard(instance.Of(app).Peers.Token, mux))
	return c, nil
}

// ForCluster returns a console for the topics and groups of a Kafka cluster. The options configure its Kafka clients.
// If token is not empty, requests must present it.
func ForCluster(token string, options ...kgo.Opt) (*Console, error) {
	c, mux := newConsole()
	newClient := watchdog.Clients(nil, append([]kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted()), decompress.Limit()}, options...)...)
	open := func(more ...kgo.Opt) (*kgo.Client, error) {
		client, err := newClient(more...)
		if err != nil {
			return nil, fmt.Errorf("open a client: %w", err)
		}
		return client, nil
	}
	if err := c.serveCluster(mux, open, cluster.Application{}); err != nil {
		return nil, err
	}
	// An empty topology tells the pages that there is no application.
	mux.HandleFunc("GET /api/topology", func(w http.ResponseWriter, _ *http.Request) {
		reply.JSON(w, noTopology{SQL: c.sql})
	})
	c.handler = c.requests.count(guard(token, mux))
	return c, nil
}

func newConsole() (*Console, *http.ServeMux) {
	mux := http.NewServeMux()
	mux.HandleFunc("/api/", func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			reply.Fail(w, reply.NewProblem(http.StatusMethodNotAllowed, "only-get", errors.New("this path is read-only: use GET")))
			return
		}
		reply.Fail(w, reply.NewProblem(http.StatusNotFound, "no-such-path", fmt.Errorf("there is no %s %s: see /openapi.json", r.Method, r.URL.Path)))
	})
	mux.Handle("/", pages.Handler())
	for _, directory := range []string{"/api", "/files", "/peers"} {
		mux.Handle(directory, http.NotFoundHandler()) // the mux's redirect would lose the console's mount prefix
	}
	return &Console{requests: newRequests(), stop: func() {}, mux: mux}, mux
}

func (c *Console) serveCluster(mux *http.ServeMux, open func(...kgo.Opt) (*kgo.Client, error), app cluster.Application) (err error) {
	if c.cluster, err = cluster.New(open, app); err != nil {
		return err
	}
	if os.Getenv(schemaclient.EnvPrefix+"URL") != "" {
		c.UseRegistry(schema.FromEnv())
	}
	mux.HandleFunc("GET /api/cluster", c.cluster.Overview)
	mux.HandleFunc("GET /api/topics", c.cluster.Topics)
	mux.HandleFunc("GET /api/topics/{topic}", c.cluster.Topic)
	mux.HandleFunc("GET /api/topics/{topic}/records", c.cluster.Records)
	mux.HandleFunc("GET /api/topics/{topic}/tail", c.cluster.Tail)
	mux.HandleFunc("GET /api/groups", c.cluster.Groups)
	mux.HandleFunc("GET /api/groups/{group}", c.cluster.Group)
	mux.HandleFunc("GET /api/access", c.cluster.Access)
	mux.HandleFunc("GET /api/transactions", c.cluster.Transactions)
	mux.HandleFunc("GET /api/connectors", c.cluster.Connectors)
	mux.HandleFunc("GET /api/mirrors", c.cluster.Mirrors)
	mux.HandleFunc("GET /api/subjects", c.cluster.Subjects)
	mux.HandleFunc("GET /api/subjects/{subject}", c.cluster.Subject)
	return nil
}

func (c *Console) serveApplication(mux *http.ServeMux, app *processor.App, monitor *application.Monitor, history *application.History) {
	answer := func(what func(context.Context) any) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) { reply.JSON(w, what(r.Context())) }
	}
	mux.HandleFunc("GET "+application.StatusPath, answer(func(context.Context) any {
		s := application.StatusOf(app)
		s.Replays = c.control
		return s
	}))
	if c.control {
		mux.Handle("POST "+application.ReplayPath, application.Replay(app, c.cluster))
	}
	mux.HandleFunc("GET /api/letters", c.cluster.Letters)
	mux.Handle("GET "+application.HistoryPath, history)
	mux.HandleFunc("GET /api/app", answer(func(ctx context.Context) any { return monitor.Overview(ctx) }))
	mux.HandleFunc("GET /api/history", answer(func(ctx context.Context) any { return history.All(ctx) }))
	application.ServeWindows(mux, app)
	application.ServeRules(mux, app)
	mux.HandleFunc("GET /api/topology", answer(func(context.Context) any { return app.Describe() }))
	mux.HandleFunc("GET "+application.TracePath, application.Trace(app, application.TracePath))
	mux.HandleFunc("GET "+application.OwnTracePath, application.Trace(app, application.OwnTracePath))
	c.copies = application.NewSnapshots(app)
	mux.HandleFunc("GET "+application.SnapshotPath, c.copies.Begin)
	mux.HandleFunc("GET "+application.SnapshotPath+"/{snapshot}/tasks/{task}", c.copies.Task)
	mux.HandleFunc("GET "+application.SnapshotPath+"/{snapshot}/files/{file}", c.copies.File)
	mux.Handle("POST "+application.HoldPath, http.NewCrossOriginProtection().Handler(http.HandlerFunc(c.copies.Hold)))
	stores := application.NewStores(app)
	mux.HandleFunc("GET /api/stores", stores.List)
	mux.HandleFunc("GET /api/stores/{store}/count", stores.Count)
	mux.HandleFunc("GET /api/stores/{store}/row", stores.Get)
	mux.HandleFunc("GET /api/stores/{store}/rows", stores.Rows)
	mux.HandleFunc("GET /api/stores/{store}/watch", stores.Watch)
	mux.HandleFunc("GET /api/stores/{store}/export", stores.Export)
	mux.Handle("POST /api/stores/{store}/import", stores.Import(c.control))
}

// UseRegistry makes the console decode records with the schemas of the given registry. Default: the registry of the
// application's serdes, or else the one at $MILLRACE_REGISTRY_URL, or else the topic _schemas of the cluster, whose
// Protobuf schemas the console cannot read. nil selects that topic.
func (c *Console) UseRegistry(registry *schema.Registry) {
	c.cluster.UseRegistry((*schemaclient.Client)(registry))
}

// ServeHTTP implements [http.Handler].
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch asked, _, _ := strings.Cut(r.RequestURI, "?"); {
	case strings.HasPrefix(r.URL.Path, "/"):
	case r.URL.Path == "" && !strings.HasSuffix(asked, "/"): // the pages' relative URLs need the trailing slash
		redirect(w, "./"+path.Base(asked)+"/")
		return
	default: // the mount prefix was stripped with its trailing slash
		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = "/"+r.URL.Path, "/"+r.URL.EscapedPath()
	}
	c.handler.ServeHTTP(w, r)
}

// Close stops the Console's background work and closes its Kafka clients.
func (c *Console) Close() {
	c.stop()
	if c.copies != nil {
		c.copies.Close()
	}
	c.running.Wait()
	c.cluster.Close()
}
