// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"errors"
	"fmt"
)

// ErrReplaced means that a new file begins with the text that was sent from an earlier one.
var ErrReplaced = errors.New("it is a new file, but begins with the text that was sent")

// Replaced wraps [ErrReplaced] with the file's name and advice on how to continue.
func Replaced(name string, at Position) error {
	return &FileError{Name: name, Err: fmt.Errorf("%w up to line %d: "+
		"set replaced.files to resume if it is the same data with more rows, or to restart if it is new data", ErrReplaced, at.Line)}
}

// Edited returns the error for a file that begins like the one that was sent, but differs before the position.
func Edited(name string, at Position) error {
	return &FileError{Name: name, Err: fmt.Errorf("it has changed before line %d, in text that was already sent: "+
		"undo the change, or set replaced.files to resume or restart to send all of it again", at.Line)}
}
