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

// A source is a store of an application, as one of its instances asks for it. All handles of the store share it: a
// program may make one for each request.
type source struct {
	app    *engine.App
	peers  peers
	client func(...kgo.Opt) (*kgo.Client, error)
	beside func(func(context.Context)) bool // runs something until the application ends
	err    error                            // why it can't be asked

	name     string
	sub      *plan.Sub
	home     plan.Home
	global   bool
	shown    *plan.Shown     // nil: rows are shown as they are
	codec    statestore.Core // an empty one that reads and writes rows
	upgrades int             // of its values
	way      []*plan.Sub     // the sub-topologies that records pass to the store
	hops     int             // the most topics that a record passes on the way

	lookups *gatherer[lookupLine, lookup]
	scans   *gatherer[lookupLine, keyScan]
	ends    *gatherer[assign.Partition, endsWanted]
	waits   commitWaits
	owners  atomic.Pointer[owners]
	here    atomic.Pointer[map[int32]held] // by partition

	feedMu sync.Mutex
	feed   *feed // nil while nobody watches
}

// sourceOf finds a store by its definition, and returns its codec too. right is what makes handles of a store of
// another kind.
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

// knownSource returns the source of a store, which it makes at the first call.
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
	s := &source{app: instance.Of(app).Engine, peers: peersOf(app), client: app.NewClient, beside: instance.Of(app).Go}
	if s.err = s.find(def); s.err != nil {
		return s
	}
	s.home, s.codec = s.sub.Home(def), def.Empty()
	s.shown = def.Shown
	s.upgrades = storeformat.Upgrades(s.codec.Serdes())
	s.way = wayTo(s.sub, s.app.Plan().Subs)
	s.hops = longest(s.way)
	s.lookups, s.scans, s.ends = newGatherer(s, s.lookUp), newGatherer(s, s.scanKeys), newGatherer(s, s.listEnds)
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

// question returns one about the store, which asks for nothing yet.
func (s *source) question() question {
	return question{Sub: s.sub.Name, Store: s.name, Upgrades: s.upgrades}
}

// part gives a partition of the store, if this instance has it.
func (s *source) part(partition int32) (*engine.Part, error) {
	if s.global {
		return s.app.Global(s.sub.Name)
	}
	return s.app.Part(s.task(partition))
}

// partitions is how many the store has, and whether each key is in the one that its hash says.
func (s *source) partitions() (n int32, sure bool, err error) {
	if s.global {
		return 1, true, nil
	}
	tasks, err := s.app.Tasks(s.sub)
	return max(tasks.Partitions, 1), tasks.Ours && s.home.Exact, err
}

// homeOf returns the partition, of n, that a key's hash says.
func (s *source) homeOf(key []byte, n int32) int32 {
	if s.shown != nil {
		key = key[len(s.shown.Prefix):]
	}
	return engine.PartitionFor(key[:max(len(key)-s.home.Suffix, 0)], n)
}

// restoring reports whether this instance will have a task that it can't answer for yet.
func restoring(here error) bool {
	e, ok := errors.AsType[*UnavailableError](here)
	return ok && e.Restoring
}

// owners are the addresses of the instances that have the application's tasks, as a view of the group says.
type owners struct {
	view *assign.View
	of   map[assign.TaskID]string
}

// owner is the address at which a task's owner answers. here is why this instance does not; it is the error if no
// owner is known.
func (s *source) owner(id assign.TaskID, here error) (string, error) {
	view := s.app.View()
	known := s.owners.Load()
	if known == nil || known.view != view {
		known = &owners{view, map[assign.TaskID]string{}}
		if view != nil {
			for _, h := range view.Hosts {
				if h.Queries == "" && s.app.Is(h) {
					continue // its own tasks are starting, and need no address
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
