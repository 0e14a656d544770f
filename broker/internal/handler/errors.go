// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/quota"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// codes maps internal errors to the protocol's error codes. The first match wins.
var codes = []struct {
	err  error
	code *kerr.Error
}{
	{seglog.ErrCorruptBatch, kerr.CorruptMessage},
	{seglog.ErrUnsupportedMagic, kerr.UnsupportedForMessageFormat},
	{seglog.ErrInvalidRecord, kerr.InvalidRecord},
	{errInvalidTimestamp, kerr.InvalidTimestamp},
	{seglog.ErrTooLarge, kerr.MessageTooLarge},
	{seglog.ErrBadCodec, kerr.UnsupportedCompressionType},
	{seglog.ErrOutOfOrderSequence, kerr.OutOfOrderSequenceNumber},
	{seglog.ErrInvalidProducerEpoch, kerr.InvalidProducerEpoch},
	{seglog.ErrUnverified, kerr.InvalidTxnState}, // the transaction ended during its verification
	{seglog.ErrTransactionState, kerr.InvalidTxnState},
	{seglog.ErrCoordinatorFenced, kerr.TransactionCoordinatorFenced},
	{seglog.ErrStaleLeaderEpoch, kerr.NotLeaderForPartition},
	{seglog.ErrOffsetOutOfRange, kerr.OffsetOutOfRange},
	{seglog.ErrLogFailed, kerr.KafkaStorageError},
	{seglog.ErrClosed, kerr.UnknownTopicOrPartition}, // the topic was deleted, or the broker is closing
	{topics.ErrNotAcknowledged, kerr.RequestTimedOut},
	{topics.ErrNotLeader, kerr.NotLeaderForPartition},
	{topics.ErrUnderMinISR, kerr.NotEnoughReplicasAfterAppend},
	{topics.ErrExists, kerr.TopicAlreadyExists},
	{topics.ErrUnknown, kerr.UnknownTopicOrPartition},
	{topics.ErrInvalid, kerr.InvalidTopicException},
	{topics.ErrPartitions, kerr.InvalidPartitions},
	{errTimedOut, kerr.RequestTimedOut},
	{quota.ErrInvalid, kerr.InvalidRequest},
	{errNoACLs, kerr.SecurityDisabled},
	{acl.ErrInvalid, kerr.InvalidRequest},
	{errCompacted, kerr.PolicyViolation},
	{conf.ErrInvalid, kerr.InvalidConfig},
	{meta.ErrInvalid, kerr.InvalidRequest},
	{context.Canceled, kerr.RequestTimedOut},
	{context.DeadlineExceeded, kerr.RequestTimedOut},
}

// codeOf returns the protocol's error code for err, or 0 for nil. An unknown error counts as a storage error.
func codeOf(err error) int16 {
	if err == nil {
		return 0
	}
	// Damaged data is a storage error whatever its cause, so that clients retry. Another replica may lead by the time
	// they do.
	if errors.As(err, new(*seglog.CorruptError)) {
		return kerr.KafkaStorageError.Code
	}
	for _, c := range codes {
		if errors.Is(err, c.err) {
			return c.code.Code
		}
	}
	if k, ok := errors.AsType[*kerr.Error](err); ok {
		return k.Code
	}
	return kerr.KafkaStorageError.Code
}

func invalidRequest(format string, args ...any) error {
	return refusal.New(kerr.InvalidRequest, format, args...)
}

// isStorage reports whether a code means a storage failure. Such a failure is the broker's fault rather than the
// client's, so callers log it.
func isStorage(code int16) bool { return code == kerr.KafkaStorageError.Code }

// message returns the text of err for the error message field of a response, or nil for nil.
func message(err error) *string {
	if err == nil {
		return nil
	}
	if k, ok := err.(*kerr.Error); ok { //nolint:errorlint // a wrapped one has a text of its own
		return &k.Description
	}
	s := err.Error()
	return &s
}
