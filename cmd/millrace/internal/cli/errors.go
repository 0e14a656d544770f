// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrUnreachable means that no broker responded.
var ErrUnreachable = errors.New("no broker answers")

// A UsageError is a mistake in the command line.
type UsageError struct{ msg string }

func (e *UsageError) Error() string { return e.msg }

// Usagef makes a UsageError.
func Usagef(format string, args ...any) error { return &UsageError{fmt.Sprintf(format, args...)} }

// Exit codes.
const (
	ExitFailed      = 1   // the cluster rejected all or part of the request
	ExitUsage       = 2   // the command line is invalid
	ExitUnreachable = 3   // no broker responded in time
	ExitInterrupted = 130 // SIGINT or SIGTERM arrived before the command finished
)

// ExitCode returns the process exit code for err.
func ExitCode(err error) int {
	_, usage := errors.AsType[*UsageError](err)
	switch {
	case err == nil:
		return 0
	case usage:
		return ExitUsage
	case errors.Is(err, context.Canceled):
		return ExitInterrupted
	case errors.Is(err, ErrUnreachable):
		return ExitUnreachable
	default:
		return ExitFailed
	}
}

// Args wraps a cobra argument check so that it fails with a UsageError.
func Args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return Usagef("%v: see %s --help", err, cmd.CommandPath())
		}
		return nil
	}
}

// Explain adds the error message from a broker's response to err.
func Explain(err error, text string) error {
	if err == nil || text == "" || strings.Contains(err.Error(), text) {
		return err
	}
	if errors.Is(err, kerr.InvalidRequest) { // the standard text of this error blames the client library
		return fmt.Errorf("%s: %s", kerr.InvalidRequest.Message, Clean(text))
	}
	return fmt.Errorf("%w (%s)", err, Clean(text))
}

// OffsetsErr returns err if it is not nil. Otherwise it returns the error of a partition in offsets, with the topic's
// name added, or nil if no partition has one.
func OffsetsErr(offsets kadm.ListedOffsets, err error) error {
	offsets.Each(func(o kadm.ListedOffset) {
		switch {
		case err != nil || o.Err == nil:
		case errors.Is(o.Err, kerr.UnknownTopicOrPartition):
			err = fmt.Errorf("topic %s does not exist (%w)", o.Topic, kerr.UnknownTopicOrPartition)
		default:
			err = fmt.Errorf("%s:%d: %w", o.Topic, o.Partition, o.Err)
		}
	})
	return err
}

// Failures collects the errors of a command that continues after an error.
type Failures struct{ all []error }

// Add records err, prefixed with the name of the thing that failed. It ignores a nil error.
func (f *Failures) Add(thing string, err error) {
	if err != nil {
		f.all = append(f.all, fmt.Errorf("%s: %w", thing, err))
	}
}

// Err returns all errors joined, one per line and sorted by text, or nil.
func (f *Failures) Err() error {
	slices.SortFunc(f.all, func(a, b error) int { return cmp.Compare(a.Error(), b.Error()) })
	return errors.Join(f.all...)
}
