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
	{"internal/vfs", seams, 0},
	{"internal/vnet", seams, 0},
	{"internal/backoff", seams, 0},
	{"internal/bytesize", seams, 0},
	{"internal/blocks", seams, 0},
	{"internal/charset", seams, 0},
	{"internal/collector", seams, 0},
	{"internal/crc", seams, 0},
	{"internal/deepcopy", seams, 0},
	{"internal/keyorder", seams, 0},
	{"internal/parallel", seams, 0},
	{"internal/pointers", seams, 0},
	{"internal/recordbatch", seams, 0},
	{"internal/socket", seams, 0},
	{"internal/watchdog", seams, 0},
	{"internal/bypass", seams, 0},
	{"internal/invariant", seams, 0},
	{"internal/mutant", seams, 0},
	{"internal/failpoint", seams, 0},
	{"internal/testkit/kafkanode", seams, 0},
	{"internal/access", seams, 0},
	{"internal/acl", seams, 0},
	{"internal/groups", seams, 0},
	{"internal/txns", seams, 0},
	{"internal/replicas", seams, 0},
	{"internal/quotas", seams, 0},
	{"internal/subjects", seams, 0},
	{"internal/feed", seams, 0},
	{"internal/unpack", seams, 0},
	{"internal/newtopic", seams, 0},
	{"internal/witness", seams, 0},
	{"internal/gaps", seams, 0},
	{"internal/nearest", seams, 0},
	{"internal/version", seams, 0},
	{"internal/jsondoc", seams, 0},
	{"internal/changeop", seams, 0},
	{"internal/connectstatus", seams, 0},

	{"internal/form", streams, 0},
	{"internal/lossless", streams, 0},
	{"internal/nullable", streams, 0},
	{"internal/keysort", streams, 0},
	{"internal/due", streams, 0},
	{"internal/placement", streams, 0},
	{"internal/rowcache", streams, 0},
	{"opt", streams, 0},
	{"internal/panes", streams, 0},
	{"internal/exact", streams, 0},
	{"serde", streams, 0},
	{"internal/verbatim", streams, 0},
	{"internal/remote", streams, 0},
	{"internal/schemas", streams, 0},
	{"internal/peer", streams, 0},
	{"topic", streams, 0},
	{"window", streams, 0},
	{"agg", streams, 0},
	{"state", streams, 1},
	{"internal/plan", streams, 2},
	{"internal/runtime/assign", streams, 3},
	{"internal/runtime/order", streams, 3},
	{"internal/runtime/task", streams, 3},
	{"internal/runtime/link", streams, 4},
	{"internal/runtime/topics", streams, 4},
	{"internal/runtime/layout", streams, 4},
	{"internal/runtime/takeover", streams, 4},
	{"internal/runtime", streams, 5},
	{"processor", streams, 6},
	{"internal/flow", streams, 7},
	{"internal/timers", streams, 7},
	{"internal/retry", streams, 7},
	{"internal/passed", streams, 7},
	{"internal/earlier", streams, 7},
	{"internal/packed", streams, 7},
	{"internal/rescale", streams, 8},
	{"ktable", streams, 8},
	{"kstream", streams, 9},
	{"cep", streams, 10},
	{"query", streams, 11},
	{"console", streams, 11},
	{"connect", streams, 11},
	{"internal/envelope", streams, 11},
	{"mirror", streams, 11},

	{"broker", bundled, 0},

	{"internal/malloc", programs, 0},
	{"internal/monitor", programs, 0},
	{"", programs, 0},
	{"registry", programs, 1},
	{"cmd", programs, 1},
	{"examples", programs, 1},
	{"benchmarks", programs, 1},

	{"test", support, 0},
	{"internal/testkit", support, 0},
	{"broker/internal/difftest", support, 0},
	{"broker/internal/requesttest", support, 0},
	{"internal/runtime/link/linktest", support, 0},
	{"internal/runtime/task/tasktest", support, 0},
	{"cmd/millrace/internal/cli/clitest", support, 0},
	{"state/internal/statetest", support, 0},
}

// cgoRooms are the only packages that may use cgo: a store, and what keeps the C
// library's memory small where there is cgo. cgoModules need it.
var (
	cgoRooms   = []string{"state/rocksdb", "internal/malloc"}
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
