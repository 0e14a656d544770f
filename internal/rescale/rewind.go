// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/plan"
)

// ReadLayout returns the layout of an application, which is empty if the application has written none.
func ReadLayout(ctx context.Context, way kafkaio.Config) (*layout.Layout, error) {
	c, err := connect(way, nil)
	if err != nil {
		return nil, err
	}
	defer c.close()
	l := new(layout.Layout)
	return l, c.document(ctx, plan.LayoutTopic(way.Group), l)
}

// CheckRewind fails if stores of an application would get records from before a rescale, when it goes back to some offsets.
// These lie in the partitions that their keys had then.
func CheckRewind(ctx context.Context, way kafkaio.Config, to map[kafkaio.Partition]int64) error {
	l, err := ReadLayout(ctx, way)
	if err != nil {
		return err
	}
	for p, offset := range to {
		if offset < offsetIn(l.Grown[p.Topic], int(p.Num)) && l.Group(p.Topic) != nil {
			return fmt.Errorf("topic %q has records from before a rescale in the partitions that their keys had then, so a key would be counted in two tasks: "+
				"sort them first (millrace app rescale %s --partitions %d --rewrite-inputs), or go back to a later time", p.Topic, way.Group, l.Sources[p.Topic].Partitions)
		}
	}
	return nil
}
