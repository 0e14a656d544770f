// SPDX-License-Identifier: Apache-2.0

package arch

import "strings"

// A subsystem is a major part of the module. The two main ones are the streams library and the broker, which meet only
// in the Kafka protocol.
type subsystem int

const (
	common   subsystem = iota // code that both of them import, such as files and network
	streams                   // the streams library
	bundled                   // the broker
	programs                  // code that may import both of them
	support                   // code that only tests import
)

// A layer is a package with its subpackages. Within the streams library, a layer may import only layers of the same or
// a lower level.
type layer struct {
	path      string // relative to the module's root; "" is the root package without its subpackages
	subsystem subsystem
	level     int
}

// layers is the architecture as a table, lowest first. A package that no row covers is an error: add a row with the
// level of its neighbours.
var layers = []layer{
	{"internal/sys", common, 0},
	{"internal/debug", common, 0},
	{"internal/kafka", common, 0},
	{"internal/encoding", common, 0},
	{"internal/app", common, 0},
	{"internal/testkit/kafkanode", common, 0},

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
	{"trial", streams, 0},
	{"processor/observe", streams, 0},
	{"internal/statestore", streams, 1},
	{"state", streams, 1},
	{"internal/plan", streams, 2},
	{"internal/engine/assign", streams, 3},
	{"internal/engine/commitpacing", streams, 3},
	{"internal/engine/ending", streams, 3},
	{"internal/engine/order", streams, 3},
	{"internal/engine/task", streams, 3},
	{"internal/engine/kafkaio", streams, 4},
	{"internal/engine/topics", streams, 4},
	{"internal/engine/layout", streams, 4},
	{"internal/engine/runlog", streams, 4},
	{"internal/engine/topicadmin", streams, 4},
	{"internal/engine/takeover", streams, 4},
	{"internal/engine/taskstore", streams, 4},
	{"internal/engine/standby", streams, 4},
	{"internal/engine/global", streams, 4},
	{"internal/engine", streams, 5},
	{"processor", streams, 6},
	{"internal/dsl", streams, 7},
	{"internal/rescale", streams, 8},
	{"internal/history/trialrun", streams, 8},
	{"internal/history/savepoint", streams, 8},
	{"ktable", streams, 8},
	{"kstream", streams, 9},
	{"cep", streams, 10},
	{"query", streams, 11},
	{"console", streams, 11},
	{"connect", streams, 11},
	{"internal/encoding/envelope", streams, 11},
	{"internal/encoding/formats", streams, 11},
	{"internal/history/filetopic", streams, 11},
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

// cgoLayers are the only packages that may use cgo, and cgoModules are the imports that need it.
var (
	cgoLayers  = []string{"state/rocksdb", "internal/app/malloc"}
	cgoModules = []string{"C", "github.com/linxGnu/grocksdb"}
)

// refusedNames are forbidden as package names, because they say nothing about what a package holds.
var refusedNames = []string{"base", "common", "helper", "helpers", "misc", "shared", "types", "util", "utils"}

// layerOf returns the row with the longest path that covers a package.
func layerOf(pkg string) (layer, bool) {
	best, found := layer{}, false
	for _, r := range layers {
		covers := r.path == pkg || r.path != "" && strings.HasPrefix(pkg, r.path+"/")
		if covers && (!found || len(r.path) > len(best.path)) {
			best, found = r, true
		}
	}
	return best, found
}

// objection returns the reason why non-test code in the first layer may not import the second, or "" if it may.
func objection(from, to layer) string {
	switch {
	case to.subsystem == support && from.subsystem != support:
		return "only tests may import it"
	case from.subsystem == support || to.subsystem == common:
		return ""
	case from.subsystem == common:
		return "common code imports neither subsystem"
	case from.subsystem == programs && to.subsystem != programs:
		return ""
	case to.subsystem == programs && from.subsystem != programs:
		return "nothing imports programs"
	case from.subsystem != to.subsystem:
		return "streams and broker meet on the wire only"
	case to.level > from.level:
		return "imports go downwards only"
	}
	return ""
}
