// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/plan"
)

// readLayout returns the layout of an application, which is empty if the application has written none.
func readLayout(ctx context.Context, cfg kafkaio.Config) (*layout.Layout, error) {
	c, err := topicadmin.Connect(cfg, nil)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	l := new(layout.Layout)
	return l, c.Document(ctx, plan.LayoutTopic(cfg.Group), l)
}

// CheckRewind returns an error if resetting an application to the given offsets would feed its stores records from
// before a rescale. Those records are still partitioned by the old partition count.
func CheckRewind(ctx context.Context, cfg kafkaio.Config, to map[kafkaio.Partition]int64) error {
	l, err := readLayout(ctx, cfg)
	if err != nil {
		return err
	}
	for p, offset := range to {
		if offset < topicadmin.OffsetIn(l.Grown[p.Topic], int(p.Num)) && l.Group(p.Topic) != nil {
			return fmt.Errorf("topic %q has records from before a rescale in the partitions that their keys had then, so a key would be counted in two tasks: "+
				"sort them first (millrace app rescale %s --partitions %d --rewrite-inputs), or go back to a later time", p.Topic, cfg.Group, l.Sources[p.Topic].Partitions)
		}
	}
	return nil
}
