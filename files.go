// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"context"
	"errors"
	"flag"

	"github.com/millrace/millrace/processor"
)

type fileFlags struct{}

func (*fileFlags) define(*flag.FlagSet) {}

func (*fileFlags) wanted() bool { return false }

func (s *settings) runFiles(context.Context, *processor.Topology) error { return errors.ErrUnsupported }
