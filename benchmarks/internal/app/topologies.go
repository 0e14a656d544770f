// SPDX-License-Identifier: Apache-2.0

package app

import (
	"fmt"
	"regexp"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// topologies has the topologies of Peer.java under the same names, and five that only the "growth" group runs. Keys are
// strings, values are bytes, and results are counts or bytes.
var topologies = map[string]func(t *processor.Topology, a *app, output string){
	"pass": func(t *processor.Topology, a *app, output string) {
		a.stream(t).
			Filter(func(_ string, v []byte) bool { return v[0] != '0' }).
			MapValues(func(v []byte) []byte { return v[8:] }).
			To(topic.Of[string, []byte](output))
	},
	"count": func(t *processor.Topology, a *app, output string) {
		a.stream(t).GroupByKey().Count("counts", a.emit()).To(topic.Of[string, int64](output))
	},
	"count-window": func(t *processor.Topology, a *app, output string) {
		out := topic.Of[window.CountKey[string], int64](output).Keys(window.CountKeys(serde.String))
		a.stream(t).GroupByKey().CountWindows(window.Count(100)).Count("counts").To(out)
	},
	"tumbling": func(t *processor.Topology, a *app, output string) {
		a.windowed(t, window.Tumbling(10*time.Second).Grace(0), output)
	},
	"hopping": func(t *processor.Topology, a *app, output string) {
		a.windowed(t, window.Hopping(time.Minute, 10*time.Second).Grace(0), output)
	},
	"sliding": func(t *processor.Topology, a *app, output string) {
		a.windowed(t, window.Sliding(5*time.Second).Grace(0), output)
	},
	"session": func(t *processor.Topology, a *app, output string) {
		out := topic.Of[window.SessionKey[string], int64](output).Keys(window.SessionKeys(serde.String))
		a.stream(t).GroupByKey().Sessions(window.Session(5*time.Second).Grace(0)).Emit(a.mode()).
			Count("counts", ktable.Retention(time.Hour)).To(out)
	},
	"stream-table": func(t *processor.Topology, a *app, output string) {
		users := ktable.From(t, "users", topic.Of[string, []byte](a.table))
		a.stream(t).LeftJoinTable(users, withUser).To(topic.Of[string, []byte](output))
	},
	"stream-global": func(t *processor.Topology, a *app, output string) {
		users := ktable.GlobalWith(t, "users", topic.Of[string, []byte](a.table), ktable.AllowRetention())
		a.stream(t).LeftJoinGlobal(users, func(key string, _ []byte) string { return key }, withUser).To(topic.Of[string, []byte](output))
	},
	"stream-stream": func(t *processor.Topology, a *app, output string) {
		right := kstream.From(t, topic.Of[string, []byte](a.table))
		a.stream(t).Join("both", right, window.Within(5*time.Second).Grace(0), func(v, w []byte) []byte {
			return append(append(make([]byte, 0, 16), v[:8]...), w[:8]...)
		}).To(topic.Of[string, []byte](output))
	},

	"steps": func(t *processor.Topology, a *app, output string) {
		s := a.stream(t).MapValues(func(v []byte) int64 { return int64(v[0]) + 1 })
		for range a.size - 1 {
			s = s.MapValues(func(n int64) int64 { return n + 1 })
		}
		s.To(topic.Of[string, int64](output))
	},
	"inputs": func(t *processor.Topology, a *app, output string) {
		all := topic.Matching[string, []byte](regexp.QuoteMeta(a.input) + `(\.\d+)?`)
		kstream.FromPattern(t, all).GroupByKey().Count("counts", a.emit()).To(topic.Of[string, int64](output))
	},
	"open-windows": func(t *processor.Topology, a *app, output string) {
		counts, out := a.sizedWindows(t, output)
		counts.To(out)
	},
	"moving": func(t *processor.Topology, a *app, output string) {
		out := topic.Of[window.CountKey[string], int64](output).Keys(window.CountKeys(serde.String))
		a.stream(t).GroupByKey().CountWindows(window.Count(a.size).Every(1)).Count("counts").To(out)
	},
	"suppress": func(t *processor.Topology, a *app, output string) {
		counts, out := a.sizedWindows(t, output)
		counts.Suppress("waiting", ktable.UntilWindowCloses()).To(out)
	},
}

func withUser(v []byte, u opt.V[[]byte]) []byte {
	if !u.OK {
		return v[:8]
	}
	return append(append(make([]byte, 0, 16), v[:8]...), u.Value[:8]...)
}

// sizedWindows counts in tumbling windows of -size ms. The store keeps only the open ones.
func (a *app) sizedWindows(t *processor.Topology, output string) (*ktable.KTable[window.Key[string], int64], topic.Topic[window.Key[string], int64]) {
	size := time.Duration(a.size) * time.Millisecond
	return a.stream(t).GroupByKey().Windowed(window.Tumbling(size).Grace(0)).Emit(a.mode()).Count("counts"),
		topic.Of[window.Key[string], int64](output).Keys(window.TimeKey(serde.String, size))
}

// build adds the topology or the query of NEXMark that the flags name.
func (a *app) build(t *processor.Topology, output string) error {
	if build, ok := topologies[a.topology]; ok {
		build(t, a, output)
		return nil
	}
	if a.queries != nil {
		return a.queries(t, a.topology, a.nexmark, output)
	}
	return fmt.Errorf("no topology %q", a.topology)
}

func (a *app) stream(t *processor.Topology) *kstream.KStream[string, []byte] {
	return kstream.From(t, topic.Of[string, []byte](a.input))
}

func (a *app) mode() window.EmitMode {
	if a.folded {
		return window.OnCommit
	}
	return window.OnUpdate
}

func (a *app) emit() ktable.Option { return ktable.Emit(a.mode()) }

func (a *app) windowed(t *processor.Topology, spec window.TimeSpec, output string) {
	out := topic.Of[window.Key[string], int64](output).Keys(window.TimeKey(serde.String, spec.Size()))
	a.stream(t).GroupByKey().Windowed(spec).Emit(a.mode()).
		Count("counts", ktable.Retention(time.Hour)).To(out)
}
