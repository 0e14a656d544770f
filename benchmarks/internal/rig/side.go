// SPDX-License-Identifier: Apache-2.0

package rig

// The engines' names in reports.
const (
	Millrace   = "Millrace"
	OtherBuild = "Other build" // of Millrace, from the directory of -against
	Flink      = "Flink SQL"
	Streams    = "Kafka Streams"
	ByHand     = "Loop by hand"
)

// A Side is an engine on a broker.
type Side struct {
	Name   string // on the command line
	Engine string
	Broker string
}

func (s Side) String() string { return s.Engine + " on " + s.Broker }

// IsMillrace reports whether the engine is a build of Millrace.
func (s Side) IsMillrace() bool { return s.Engine == Millrace || s.Engine == OtherBuild }

var sides = map[string]Side{
	"millrace":      {Engine: Millrace, Broker: Kafka},
	"bundled":       {Engine: Millrace, Broker: Bundled},
	"flink":         {Engine: Flink, Broker: Kafka},
	"streams":       {Engine: Streams, Broker: Kafka},
	"floor":         {Engine: ByHand, Broker: Kafka},
	"floor-bundled": {Engine: ByHand, Broker: Bundled},
}

// Sides returns the named sides. With against, the other build follows each side of Millrace.
func Sides(names []string, against bool) (all []Side) {
	for _, name := range names {
		s := sides[name]
		s.Name = name
		all = append(all, s)
		if against && s.Engine == Millrace {
			s.Name, s.Engine = name+"-other", OtherBuild
			if s.Broker == Bundled {
				s.Broker = OtherBundled
			}
			all = append(all, s)
		}
	}
	return all
}
