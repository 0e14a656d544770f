// SPDX-License-Identifier: Apache-2.0

package task

import "github.com/millrace/millrace/internal/plan"

// fastPaths are the two Takes of an input's only source. Each batch begins with copying.
type fastPaths struct {
	copying plan.Take // nil: there are several sources, or it has none
	given   plan.Take // for a batch whose memory is never used again; nil: the input has no use for that
}

// planGifts decides whether the program may get the fetched bytes of an input in place of copies.
func (t *Task) planGifts(in *input) {
	if in.copying == nil || in.hop != nil || t.readsAgain(in) {
		return
	}
	// A dead letter is the record as it came, whatever a function has done to its bytes.
	buries := len(t.retries) > 0 || len(plan.DeadLetters(t.cfg.Sub.Nodes, t.cfg.Policies)) > 0
	if source := in.sources[0].in; !source.Mutable || !buries {
		in.given = source.TakeGiven
	}
}

// WantsBytes reports whether the task gains by [Input.GiveBytes].
func (in Input) WantsBytes() bool { return in.of.given != nil }

// GiveBytes says that the memory of the batch that was offered last is never used again. WantsBytes must be true.
func (in Input) GiveBytes() { in.of.fastPath = in.of.given }
