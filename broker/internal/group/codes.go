// SPDX-License-Identifier: Apache-2.0

package group

// The protocol error codes that this package returns, named as in Kafka.
const (
	errNone                      int16 = 0
	errUnknownServerError        int16 = -1
	errUnknownTopicOrPartition   int16 = 3
	errOffsetMetadataTooLarge    int16 = 12
	errCoordinatorLoadInProgress int16 = 14
	errCoordinatorNotAvailable   int16 = 15
	errInvalidTopic              int16 = 17
	errIllegalGeneration         int16 = 22
	errInconsistentGroupProtocol int16 = 23
	errInvalidGroupID            int16 = 24
	errUnknownMemberID           int16 = 25
	errInvalidSessionTimeout     int16 = 26
	errRebalanceInProgress       int16 = 27
	errUnsupportedVersion        int16 = 35
	errInvalidRequest            int16 = 42
	errInvalidProducerEpoch      int16 = 47
	errInvalidTxnState           int16 = 48
	errNonEmptyGroup             int16 = 68
	errGroupIDNotFound           int16 = 69
	errMemberIDRequired          int16 = 79
	errGroupMaxSizeReached       int16 = 81
	errFencedInstanceID          int16 = 82
	errGroupSubscribedToTopic    int16 = 86
	errUnstableOffsetCommit      int16 = 88
	errUnknownTopicID            int16 = 100
	errFencedMemberEpoch         int16 = 110
	errUnreleasedInstanceID      int16 = 111
	errUnsupportedAssignor       int16 = 112
	errStaleMemberEpoch          int16 = 113
	errInvalidRegularExpression  int16 = 128
	errStreamsInvalidTopology    int16 = 130
	errStreamsDescriptionFailed  int16 = 135
)

// maxString is the longest string that the records of __consumer_offsets can
// hold.
const maxString = 1<<15 - 1
