// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/processor/observe"
)

// RecordError is declared in package observe, where programs can look it up.
type RecordError = observe.RecordError
