// SPDX-License-Identifier: Apache-2.0

package ending

// A Mark is how far a task has come in a run. The task commits one with the offset of each input.
type Mark struct {
	Ended   bool // the input has reached its end
	Step    Step // the last step that the task has done
	Settled bool // the task has no work left in that step, unless it gets another record
}

const (
	endedBit = 1 << iota
	settledBit
	stepShift = iota
)

// Number returns the mark as it is stored.
func (m Mark) Number() int64 {
	n := int64(m.Step) << stepShift
	if m.Ended {
		n |= endedBit
	}
	if m.Settled {
		n |= settledBit
	}
	return n
}

// MarkOf is the inverse of [Mark.Number].
func MarkOf(n int64) Mark {
	return Mark{Ended: n&endedBit != 0, Settled: n&settledBit != 0, Step: Step(n >> stepShift)}
}
