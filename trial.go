// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"context"
	"errors"
	"flag"

	"github.com/millrace/millrace/processor"
)

type trialFlags struct{}

func (*trialFlags) define(*flag.FlagSet) {}

func (*trialFlags) wanted() bool { return false }

func (s *settings) runTrial(context.Context, *processor.Topology) error { return errors.ErrUnsupported }
