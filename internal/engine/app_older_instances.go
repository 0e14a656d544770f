// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// ErrOlderInstances reports that the group has instances of an old release, which does not sort repartition topics by
// event time. If one of them took over a task that reads such a topic, it would process records twice.
var ErrOlderInstances = errors.New("instances of an older release of Millrace are running, which do not preserve event-time order across repartition topics")

// awaitOlderInstances waits until the group has no member of such a release. A killed member leaves when its session
// expires.
func (a *App) awaitOlderInstances(ctx context.Context) error {
	const margin = 10 * time.Second
	for began, logged := time.Now(), false; len(a.plan.Hops) > 0; logged = true {
		members, err := a.cluster.Members(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(members, func(m assign.Member) bool { return !m.Data.Hops && (m.Instance == "" || m.Instance != a.Instance()) })
		switch {
		case i < 0:
			return nil
		case time.Since(began) > a.cfg.SessionTimeout+margin:
			return fmt.Errorf("%w, such as member %q: stop all of them, then start the new ones", ErrOlderInstances, members[i].ID)
		case !logged:
			a.log.Warn("waiting for the instances of an older release to stop: this topology can't run beside them", "member", members[i].ID)
		}
		if err := backoff.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return nil
}
