// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// A source is the state that an instance needs to query one store. All query handles of the store, such as [Rows],
// share one source, so a program may create a handle for each request.
type source struct {
	app    *engine.App
	peers  peers
	client func(...kgo.Opt) (*kgo.Client, error)
	spawn  func(func(context.Context)) bool // starts a goroutine whose context ends with the application
	err    error                            // why the store can't be queried

	name     string
	sub      *plan.Sub
	home     plan.Home
	global   bool
	shown    *plan.Shown     // selects the rows that queries return; nil: all, as they are stored
	codec    statestore.Core // an empty store, used only to encode and decode rows
	upgrades int             // number of upgrades of the store's value serde
	path     []*plan.Sub     // the store's sub-topology and all that are upstream of it
	hops     int             // the maximum number of topics that a record passes on path

	lookups *batcher[lookupQueue, lookup]
	scans   *batcher[lookupQueue, keyScan]
	ends    *batcher[assign.Partition, endsWanted]
	waits   commitWaits
	owners  atomic.Pointer[owners]
	silent  sync.Map                             // holder to the time.Time at which it last failed a query with Stale
	here    atomic.Pointer[map[int32]localStore] // by partition

	feedMu sync.Mutex
	feed   *feed // nil while nobody watches
}

// sourceOf returns the source of a store, and its codec. If the store is not an S, the source has an error. The string
// right names the function of this package that the error suggests.
func sourceOf[S statestore.Store](app *processor.App, def *plan.Store, right string) (s *source, codec S) {
	if s = knownSource(app, def); s.err != nil {
		return s, codec
	}
	codec, ok := statestore.As[S](s.codec)
	if !ok {
		return &source{err: fmt.Errorf("store %q is a %s store: use query.%s", def.Name, s.codec.Kind(), right)}, codec
	}
	return s, codec
}

// knownSource returns the source of a store, which it creates on the first call.
func knownSource(app *processor.App, def *plan.Store) *source {
	if app == nil {
		return &source{err: errors.New("there is no application to query")}
	}
	known, ok := instance.Of(app).Engine.Sources.Load(def)
	if !ok {
		s := newSource(app, def)
		if s.err != nil {
			return s
		}
		known, _ = instance.Of(app).Engine.Sources.LoadOrStore(def, s)
	}
	return known.(*source)
}

func newSource(app *processor.App, def *plan.Store) *source {
	s := &source{app: instance.Of(app).Engine, peers: peersOf(app), client: app.NewClient, spawn: instance.Of(app).Go}
	if s.err = s.find(def); s.err != nil {
		return s
	}
	s.home, s.codec = s.sub.Home(def), def.Empty()
	s.shown = def.Shown
	s.upgrades = storeformat.Upgrades(s.codec.Serdes())
	s.path = pathTo(s.sub, s.app.Plan().Subs)
	s.hops = maxHops(s.path)
	s.lookups, s.scans, s.ends = newBatcher(s, s.lookUp), newBatcher(s, s.scanKeys), newBatcher(s, s.listEnds)
	s.waits.open = map[ownedInput][]*commitWait{}
	return s
}

func (s *source) find(def *plan.Store) error {
	if def == nil {
		return errors.New("the table has no store of its own: give it one with ktable.Store")
	}
	p := s.app.Plan()
	for i, sub := range slices.Concat(p.Subs, p.Globals) {
		if slices.Contains(sub.Stores, def) {
			s.name, s.sub, s.global = def.Name, sub, i >= len(p.Subs)
			return nil
		}
	}
	return fmt.Errorf("store %q is not in the topology that the application runs", def.Name)
}

func (s *source) task(partition int32) assign.TaskID {
	return assign.TaskID{Sub: s.sub.Name, Partition: partition}
}

// newRequest returns a request to the store that selects nothing yet.
func (s *source) newRequest() rowsRequest {
	return rowsRequest{Sub: s.sub.Name, Store: s.name, Upgrades: s.upgrades}
}

// part returns a partition of the store, if this instance owns it.
func (s *source) part(partition int32) (*engine.Part, error) {
	if s.global {
		return s.app.Global(s.sub.Name)
	}
	return s.app.Part(s.task(partition))
}

// partitions returns the store's partition count. The result sure says that every key is where homeOf expects it.
func (s *source) partitions() (n int32, sure bool, err error) {
	if s.global {
		return 1, true, nil
	}
	tasks, err := s.app.Tasks(s.sub)
	return max(tasks.Partitions, 1), tasks.Ours && s.home.Exact, err
}

// homeOf returns a key's home partition: the one out of n that its hash selects.
func (s *source) homeOf(key []byte, n int32) int32 {
	if s.shown != nil {
		key = key[len(s.shown.Prefix):]
	}
	return engine.PartitionFor(key[:max(len(key)-s.home.Suffix, 0)], n)
}

// restoring reports whether an error means that this instance owns the task but is still restoring it.
func restoring(here error) bool {
	e, ok := errors.AsType[*UnavailableError](here)
	return ok && e.Restoring
}

// owners maps the application's tasks to the addresses of their instances, for one view of the group.
type owners struct {
	view *assign.View
	of   map[assign.TaskID]string
}

// owner returns the query address of a task's owner. The argument here is the error that says why this instance can't
// serve the task. If no owner is known, the result wraps that error.
func (s *source) owner(id assign.TaskID, here error) (string, error) {
	view := s.app.View()
	known := s.owners.Load()
	if known == nil || known.view != view {
		known = &owners{view, map[assign.TaskID]string{}}
		if view != nil {
			for _, h := range view.Hosts {
				if h.Queries == "" && s.app.Is(h) {
					continue // h is this instance, which needs no address to reach tasks that it is starting
				}
				for _, t := range h.Active {
					known.of[t] = h.Queries
				}
			}
		}
		s.owners.Store(known)
	}
	addr, ok := known.of[id]
	switch {
	case !ok && view != nil && view.Cut:
		return "", errors.New("the group is too large to distribute the owners of its tasks: a query finds only the rows of its own instance")
	case !ok && !restoring(here):
		return "", fmt.Errorf("%w: it is moving, or its instance has no query address", here)
	case !ok:
		return "", here
	case addr == "":
		return "", fmt.Errorf("the instance that owns task %s can't be queried: it has no query address", id)
	case addr == s.peers.self && !restoring(here):
		return "", fmt.Errorf("%w: if its instance is on another machine, it has the same query address, %s: give each instance an address that the others can reach", here, addr)
	}
	return addr, nil
}
