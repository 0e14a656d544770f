// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// permanentJoinErrors maps the group errors that no retry can fix to an explanation.
var permanentJoinErrors = map[*kerr.Error]string{
	kerr.InvalidSessionTimeout:     "the session timeout is outside of the brokers' bounds, group.min.session.timeout.ms and group.max.session.timeout.ms",
	kerr.InconsistentGroupProtocol: "the group has members of another kind: another consumer group uses the application's id",
	kerr.GroupAuthorizationFailed:  "the user may not READ the group",
	kerr.TopicAuthorizationFailed:  "the user may not DESCRIBE or READ a topic",
	kerr.InvalidGroupID:            "the brokers reject the application's id as a group id",
	kerr.SaslAuthenticationFailed:  "the brokers do not know the user or the password",
}

// joinErrors reports why a member cannot join its group. franz-go itself would retry silently forever.
type joinErrors struct {
	group string
	log   *slog.Logger
	fail  func(error)

	mu   sync.Mutex
	last string // the last logged error, and its time
	at   time.Time
}

var _ kgo.HookGroupManageError = (*joinErrors)(nil)

// OnGroupManageError implements [kgo.HookGroupManageError].
func (j *joinErrors) OnGroupManageError(err error) {
	for code, what := range permanentJoinErrors {
		if errors.Is(err, code) {
			j.fail(fmt.Errorf("join the group %q: %s: %w", j.group, what, err))
			return
		}
	}
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.FencedInstanceID) {
		return // reported through Lost and Poll
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if err.Error() == j.last && time.Since(j.at) < time.Minute {
		return
	}
	j.last, j.at = err.Error(), time.Now()
	j.log.Warn("the group cannot be joined for now: retrying", "err", err)
}
