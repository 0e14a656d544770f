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

// ErrUnreachable says that no broker answered.
var ErrUnreachable = errors.New("no broker answers")

// A UsageError is a mistake in the command line.
type UsageError struct{ msg string }

func (e *UsageError) Error() string { return e.msg }

// Usagef makes a UsageError.
func Usagef(format string, args ...any) error { return &UsageError{fmt.Sprintf(format, args...)} }

// Exit codes.
const (
	ExitFailed      = 1   // the cluster said no, to all or to part of what was asked
	ExitUsage       = 2   // the command line makes no sense
	ExitUnreachable = 3   // no broker answered in time
	ExitInterrupted = 130 // SIGINT or SIGTERM, before it was done
)

// ExitCode is what a process ends with after err.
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

// Args makes what a cobra check says a UsageError.
func Args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return Usagef("%v: see %s --help", err, cmd.CommandPath())
		}
		return nil
	}
}

// Explain is an error of the cluster with the text that came along with it.
func Explain(err error, text string) error {
	if err == nil || text == "" || strings.Contains(err.Error(), text) {
		return err
	}
	if errors.Is(err, kerr.InvalidRequest) { // its general description blames the client library
		return fmt.Errorf("%s: %s", kerr.InvalidRequest.Message, Clean(text))
	}
	return fmt.Errorf("%w (%s)", err, Clean(text))
}

// OffsetsErr is what went wrong with a listing of offsets, or nil. It names the topic.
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

// Failures collects the errors of a command that goes on after one.
type Failures struct{ all []error }

// Add notes err, if there is one, of a thing.
func (f *Failures) Add(thing string, err error) {
	if err != nil {
		f.all = append(f.all, fmt.Errorf("%s: %w", thing, err))
	}
}

// Err is all of them in the order of their texts, a line each, or nil.
func (f *Failures) Err() error {
	slices.SortFunc(f.all, func(a, b error) int { return cmp.Compare(a.Error(), b.Error()) })
	return errors.Join(f.all...)
}
