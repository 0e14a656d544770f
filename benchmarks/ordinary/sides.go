// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// The engines' names in reports.
const (
	millrace   = "Millrace"
	otherBuild = "Other build"
	flink      = "Flink SQL"
	streams    = "Kafka Streams"
	byHand     = "Loop by hand"
)

// A side is an engine on a broker.
type side struct {
	name   string // on the command line
	engine string
	broker string
}

func (s side) String() string { return s.engine + " on " + s.broker }

func (s side) isMillrace() bool { return s.engine == millrace || s.engine == otherBuild }

var sides = []side{
	{"millrace", millrace, rig.Kafka},
	{"bundled", millrace, rig.Bundled},
	{"flink", flink, rig.Kafka},
	{"streams", streams, rig.Kafka},
	{"floor", byHand, rig.Kafka},
	{"floor-bundled", byHand, rig.Bundled},
}

// selectSides returns the sides in a comma-separated list. If there is another build, it follows each side of Millrace.
func selectSides(list string, against bool) ([]side, error) {
	switch {
	case list != "":
	case against:
		list = "millrace,bundled"
	default:
		list = "millrace,bundled,flink,streams,floor"
	}
	var selected []side
	for name := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(sides, func(s side) bool { return s.name == name })
		if i < 0 {
			return nil, fmt.Errorf("the ordinary jobs have no side %q, only millrace, bundled, flink, streams, floor and floor-bundled", name)
		}
		s := sides[i]
		selected = append(selected, s)
		if against && s.engine == millrace {
			s.name, s.engine = s.name+"-other", otherBuild
			if s.broker == rig.Bundled {
				s.broker = rig.OtherBundled
			}
			selected = append(selected, s)
		}
	}
	return selected, nil
}

// compile compiles the engine's program, if it is written in Java.
func (g *group) compile(ctx context.Context, engine string) (err error) {
	switch engine {
	case flink:
		g.java[engine], err = rig.FlinkCommand(ctx, g.Dir, "OrdinaryFlink")
	case streams:
		g.java[engine], err = rig.StreamsCommand(ctx, g.Dir, "OrdinaryStreams")
	}
	return err
}

// command returns the command line that runs a job as the application id, with its files in the directory data.
func (g *group) command(engine, job, broker, id, data string, grace int64) []string {
	bin := g.Bin
	switch engine {
	case flink, streams:
		return slices.Concat(g.java[engine], []string{broker, job, data, id, strconv.FormatInt(grace, 10)})
	case byHand:
		return []string{filepath.Join(bin, "bench-byhand"), "-brokers", broker, "-job", job, "-id", id}
	case otherBuild:
		bin = g.Against
	}
	return []string{filepath.Join(bin, "bench-ordinary"), "--brokers", broker, "--job", job, "--id", id, "--data", data, "--http", "127.0.0.1:0"}
}
