// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"context"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// ExtraSide is the loop by hand on the bundled broker. A full run leaves it out, to save two minutes.
const ExtraSide = "floor-bundled"

// Sides returns the names of all sides.
func Sides() []string { return []string{"millrace", "bundled", "flink", "streams", "floor", ExtraSide} }

// compile compiles the engine's program, if it is written in Java.
func (g *group) compile(ctx context.Context, engine string) (err error) {
	switch engine {
	case rig.Flink:
		g.java[engine], err = rig.FlinkCommand(ctx, g.Dir, "OrdinaryFlink")
	case rig.Streams:
		g.java[engine], err = rig.StreamsCommand(ctx, g.Dir, "OrdinaryStreams")
	}
	return err
}

// command returns the command line that runs a job as the application id, with its files in the directory data.
func (g *group) command(engine, job, broker, id, data string, grace int64) []string {
	bin := g.Bin
	switch engine {
	case rig.Flink, rig.Streams:
		return slices.Concat(g.java[engine], []string{broker, job, data, id, strconv.FormatInt(grace, 10)})
	case rig.ByHand:
		return []string{filepath.Join(bin, "bench-byhand"), "-brokers", broker, "-job", job, "-id", id}
	case rig.OtherBuild:
		bin = g.Against
	}
	return []string{filepath.Join(bin, "bench-ordinary"), "--brokers", broker, "--job", job, "--id", id, "--data", data, "--http", "127.0.0.1:0"}
}
