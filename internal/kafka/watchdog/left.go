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

// BrokerLeft reports whether a request failed because its broker disappeared from the metadata after it was chosen.
// franz-go exports no error for that.
func BrokerLeft(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), "unknown broker")
}

// AskAll calls the function ask, which must send a request to every broker. If a broker has just left or is
// unreachable, AskAll retries for a few seconds, while the other brokers take over that broker's groups and
// transactions.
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
