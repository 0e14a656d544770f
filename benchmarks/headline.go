// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/millrace/millrace/benchmarks/ordinary"
)

// ordinaryJobs runs the default group.
func (b *bench) ordinaryJobs(ctx context.Context, out string) error {
	r, err := ordinary.Run(ctx, ordinary.Options{
		Only: b.only[1:], Sides: b.sides, Scale: b.scale, PhaseLimit: 3 * time.Minute, Bin: b.bin, Against: b.other, Profiles: b.profs,
		Dir: b.dir, Logf: b.logf,
	})
	if r != nil {
		fmt.Print(r.Markdown())
		if out != "" {
			_ = os.WriteFile(out+".svg", []byte(r.Chart()), 0o644)
		}
	}
	return err
}
