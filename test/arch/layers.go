// SPDX-License-Identifier: Apache-2.0

package arch

import "strings"

// A half is one of the two halves that meet on the wire only, or what stands
// below or above both.
type half int

const (
	seams    half = iota // below both: files, network, checks
	streams              // the framework
	bundled              // the broker
	programs             // above both
	support              // imported by tests alone
)

// A room is a package with all below it: its half, and within the streams half
// its level. A room imports rooms of its own level or a lower one.
type room struct {
	path  string // from the module's root; "" is the root package alone
	half  half
	level int
}

// rooms is the architecture as a table, lowest first. A package that no row
// covers has no place: give it a row here, with the level of its neighbours.
var rooms = []room{
	{"internal/sys", seams, 0},
	{"internal/debug", seams, 0},
	{"internal/kafka", seams, 0},
	{"internal/encoding", seams, 0},
	{"internal/app", seams, 0},
	{"internal/testkit/kafkanode", seams, 0},

	{"opt", streams, 0},
	{"serde", streams, 0},
	{"internal/encoding/serdecore", streams, 0},
	{"internal/encoding/serdeconv", streams, 0},
	{"internal/encoding/avrocodec", streams, 0},
	{"internal/encoding/protocodec", streams, 0},
	{"internal/encoding/jsonschemacodec", streams, 0},
	{"internal/dsl/topicdef", streams, 0},
	{"internal/encoding/rawbytes", streams, 0},
	{"internal/encoding/schemaclient", streams, 0},
	{"internal/encoding/schemabinding", streams, 0},
	{"internal/dsl/deepcopy", streams, 0},
	{"internal/dsl/exactsum", streams, 0},
	{"internal/dsl/aggtraits", streams, 0},
	{"internal/dsl/windowspec", streams, 0},
	{"topic", streams, 0},
	{"window", streams, 0},
	{"agg", streams, 0},
	{"processor/observe", streams, 0},
	{"internal/statestore", streams, 1},
	{"state", streams, 1},
	{"internal/plan", streams, 2},
	{"internal/engine/assign", streams, 3},
	{"internal/engine/order", streams, 3},
	{"internal/engine/task", streams, 3},
	{"internal/engine/kafkaio", streams, 4},
	{"internal/engine/topics", streams, 4},
	{"internal/engine/layout", streams, 4},
	{"internal/engine/takeover", streams, 4},
	{"internal/engine/taskstore", streams, 4},
	{"internal/engine/standby", streams, 4},
	{"internal/engine/global", streams, 4},
	{"internal/engine", streams, 5},
	{"processor", streams, 6},
	{"internal/dsl", streams, 7},
	{"internal/rescale", streams, 8},
	{"ktable", streams, 8},
	{"kstream", streams, 9},
	{"cep", streams, 10},
	{"query", streams, 11},
	{"console", streams, 11},
	{"connect", streams, 11},
	{"internal/encoding/envelope", streams, 11},
	{"mirror", streams, 11},

	{"broker", bundled, 0},

	{"internal/app/malloc", programs, 0},
	{"internal/app/monitor", programs, 0},
	{"", programs, 0},
	{"registry", programs, 1},
	{"cmd", programs, 1},
	{"examples", programs, 1},
	{"benchmarks", programs, 1},

	{"test", support, 0},
	{"internal/testkit", support, 0},
	{"broker/internal/difftest", support, 0},
	{"broker/internal/requesttest", support, 0},
	{"internal/engine/kafkaio/kafkaiotest", support, 0},
	{"internal/engine/task/tasktest", support, 0},
	{"cmd/millrace/internal/cli/clitest", support, 0},
	{"internal/statestore/statetest", support, 0},
}

// cgoRooms are the only packages that may use cgo: a store, and what keeps the C
// library's memory small where there is cgo. cgoModules need it.
var (
	cgoRooms   = []string{"state/rocksdb", "internal/app/malloc"}
	cgoModules = []string{"C", "github.com/linxGnu/grocksdb"}
)

// refusedNames say nothing about what a package holds.
var refusedNames = []string{"base", "common", "helper", "helpers", "misc", "shared", "types", "util", "utils"}

// roomOf finds the row that covers a package, the longest one.
func roomOf(pkg string) (room, bool) {
	best, found := room{}, false
	for _, r := range rooms {
		covers := r.path == pkg || r.path != "" && strings.HasPrefix(pkg, r.path+"/")
		if covers && (!found || len(r.path) > len(best.path)) {
			best, found = r, true
		}
	}
	return best, found
}

// objection says why from may not import to outside of tests, or "".
func objection(from, to room) string {
	switch {
	case to.half == support && from.half != support:
		return "only tests may import it"
	case from.half == support || to.half == seams:
		return ""
	case from.half == seams:
		return "a seam knows neither half"
	case from.half == programs && to.half != programs:
		return ""
	case to.half == programs && from.half != programs:
		return "nothing imports programs"
	case from.half != to.half:
		return "streams and broker meet on the wire only"
	case to.level > from.level:
		return "imports go downwards only"
	}
	return ""
}
