// SPDX-License-Identifier: Apache-2.0

package watchdog

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// BrokerLeft reports whether a request has failed because its broker left the metadata after it was chosen. The client
// exports no error for that.
func BrokerLeft(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), "unknown broker")
}

// AskAll calls ask, which sends a request to every broker. While one of them has just left or can't be reached, it calls
// ask again, for a few seconds: the others take its groups and transactions over.
func AskAll[T any](ctx context.Context, ask func() (T, error)) (T, error) {
	const tries, pause = 8, 500 * time.Millisecond
	for try := 1; ; try++ {
		v, err := ask()
		if !lost(err) || try == tries {
			return v, err
		}
		if backoff.Sleep(ctx, pause) != nil {
			return v, err
		}
	}
}

func lost(err error) bool {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		err = shards.Errs[0].Err
	}
	_, broken := errors.AsType[*net.OpError](err)
	return broken || BrokerLeft(err)
}
