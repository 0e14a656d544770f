// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// checkKeyEncodings finds co-partitioned topics that encode equal keys as different bytes. Records with equal keys
// would then not be joined or aggregated together.
func (s *Survey) checkKeyEncodings(p *plan.Plan) {
	for _, c := range p.KeyConflicts() {
		names, others := s.Matches.Of(c.Source), s.Matches.Of(c.Other)
		if len(names) == 0 || len(others) == 0 || s.Counts[names[0]] < 2 || names[0] == others[0] {
			continue
		}
		help := "give the side whose key was changed the other's encoding (Topic.KeySerde, window.TimeKey), by KStream.Keys or the option ktable.Keys"
		if _, exists := s.Found[names[0]]; !c.Source.Internal {
			help = "call Keys with the other side's encoding on its stream, and then Repartition. If their producers put equal keys into the same partition, declare PartitionedBy(topic.Custom)"
		} else if exists {
			help += ", and give the repartition topic a new name"
		}
		s.add(true, names[0], "(%s) encodes its keys as %s and topic %q, which it is joined or aggregated with, as %s, so equal keys lie in different partitions: %s",
			c.Source.Site, c.Source.Keys.Encoding().Name(), others[0], c.Other.Keys.Encoding().Name(), help)
	}
}

// checkSchemes finds co-partitioned topics that the topology declares with different partitioners, or whose
// partitioning cannot be checked.
func (s *Survey) checkSchemes(p *plan.Plan) {
	for _, g := range p.KeyedGroups() {
		names := plan.Topics(g.Sources, s.Matches)
		if len(names) == 0 || s.Counts[names[0]] < 2 {
			continue
		}
		if g.Allowed == 0 {
			s.add(true, names[0], "cannot be aggregated or joined by key: %q are not all written by one partitioner, or only some of their writers hash the window with the key. "+
				"Millrace writes by murmur2. Repartition the streams that differ, and declare topics of windows with topic.Windowed or topic.Sessions", names)
		}
		s.checkKeyIDs(g)
		if opaque := plan.Topics(g.Opaque, s.Matches); len(opaque) > 0 && len(names) > 1 {
			s.add(true, opaque[0], "has windowed keys in an encoding that does not tell key and window apart, so it is not known whether equal keys of %q are in the same partition: "+
				"write and read it as topic.Windowed or topic.Sessions, or Repartition its stream. If all are partitioned alike, declare PartitionedBy(topic.Custom)", names)
		}
	}
}

// checkKeyIDs finds co-partitioned topics whose keys have different schema ids. The id is part of the hashed bytes.
func (s *Survey) checkKeyIDs(g *plan.KeyedGroup) {
	var first *plan.Node
	for _, n := range g.Sources {
		switch {
		case n.KeySchema == nil || n.KeySchema.KeyID() == 0 || n.Partitioner == partitioning.Custom:
		case first == nil:
			first = n
		case n.KeySchema.KeyID() != first.KeySchema.KeyID():
			s.add(true, n.Topic, "has schema id %d in its keys and topic %q, which it is joined or aggregated with, has %d, so equal keys lie in different partitions: "+
				"call Keys with the other side's encoding on its stream, and then Repartition", n.KeySchema.KeyID(), first.Topic, first.KeySchema.KeyID())
		}
	}
}
