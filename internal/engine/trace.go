// SPDX-License-Identifier: Apache-2.0

package engine

import "github.com/millrace/millrace/internal/engine/task/keytrace"

// Traces returns the hub through which keys are followed in all present and future tasks of this instance.
func (a *App) Traces() *keytrace.Hub { return &a.traces }
