// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Needs adds the name of the missing permission to an authorization error, because Kafka's error code names only the
// kind of resource. onTopic is the operation that the request needs on its topics, such as "WRITE". Other errors are
// returned unchanged.
func Needs(onTopic string, err error) error {
	switch {
	case err == nil:
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("the user may not %s the topic: %w", onTopic, err)
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return fmt.Errorf("the user may not READ the group: %w", err)
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return fmt.Errorf("the user may not WRITE the transactional id: %w", err)
	}
	return err
}
