// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"errors"
	"fmt"
)

// ErrReplaced means that a file was replaced by a new file, which begins with the text that the source has already sent
// from the old file.
var ErrReplaced = errors.New("it is a new file, but begins with the text that was sent")

// Replaced wraps [ErrReplaced] with the file's name and advice on how to continue.
func Replaced(name string, at Position) error {
	return &FileError{Name: name, Err: fmt.Errorf("%w up to line %d: "+
		"set replaced.files to resume if it is the same data with more rows, or to restart if it is new data", ErrReplaced, at.Line)}
}

// Edited returns the error for a file that was edited in the part that the source has already sent.
func Edited(name string, at Position) error {
	return &FileError{Name: name, Err: fmt.Errorf("it has changed before line %d, in text that was already sent: "+
		"undo the change, or set replaced.files to resume or restart to send all of it again", at.Line)}
}
