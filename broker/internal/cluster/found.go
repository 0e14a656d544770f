// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/mesh"
	"github.com/millrace/millrace/broker/internal/meta"
)

// A standing is what a broker says to one that looks for its cluster.
type standing struct {
	Directory uint64
	Member    bool // it has founded or found a cluster
	Single    bool // it has the data of a single broker, and is about to found one
}

const askStanding mesh.Method[struct{}, standing] = "standing"

// probePause is the time between two rounds of questions to the other brokers.
const probePause = 100 * time.Millisecond

// findCluster returns when a data directory that is no member yet has founded a cluster, or has found one.
//
// A directory with the data of a single broker founds one at once. Of empty ones the first seed does, but only if all
// seeds answer that they are empty too: a broker that has lost its disk must not found a second cluster.
func (m *Member) findCluster(ctx context.Context) error {
	cfg := &m.cfg.Quorum
	for round := 0; ; round++ {
		var silent []string
		var member, single string
		for i, a := range m.askSeeds(ctx) {
			switch addr := cfg.Seeds[i]; {
			case errors.Is(a.err, mesh.ErrSecret):
				return a.err
			case a.err != nil:
				silent = append(silent, a.err.Error())
			case a.Directory == m.disk.Self.Directory:
			case a.Member:
				member = addr
			case a.Single:
				single = addr
			}
		}
		switch other := cmp.Or(member, single); {
		case m.disk.Single() && other != "":
			return fmt.Errorf("%s has the data of a single broker, which only the first member of a cluster can keep, and the broker at %s has data too: "+
				"start this one with an empty directory", m.cfg.Dir, other)
		case m.disk.Single(), other == "" && len(silent) == 0 && cfg.Seeds[0] == cfg.Addr:
			return m.found()
		case member != "":
			m.probed.Store(&standing{Directory: m.disk.Self.Directory, Member: true})
			return nil
		case len(silent) > 0 && round%100 == 10:
			m.log.Warn("waiting for all brokers of a new cluster to start", "missing", strings.Join(silent, "; "))
		}
		if !machine.Pause(ctx, probePause) {
			return fmt.Errorf("wait for the other brokers of the cluster: %w", ctx.Err())
		}
	}
}

type seedAnswer struct {
	standing
	err error
}

func (m *Member) askSeeds(ctx context.Context) []seedAnswer {
	answers := make([]seedAnswer, len(m.cfg.Quorum.Seeds))
	var wg sync.WaitGroup
	for i, addr := range m.cfg.Quorum.Seeds {
		if addr == m.cfg.Quorum.Addr {
			answers[i].standing = *m.probed.Load()
			continue
		}
		wg.Go(func() {
			answers[i].standing, answers[i].err = mesh.Call(ctx, m.Mesh, addr, askStanding, struct{}{}, m.session())
		})
	}
	wg.Wait()
	return answers
}

func (m *Member) found() error {
	cfg := &m.cfg.Quorum
	founder := meta.Broker{ID: cmp.Or(cfg.Node, cfg.Place, 1), Directory: m.disk.Self.Directory, Addr: cfg.Addr, Fenced: true}
	image, err := meta.Found(m.cfg.FS, m.cfg.Dir, founder, m.cfg.Now, m.log)
	if err == nil {
		err = m.disk.Found(image)
	}
	if err != nil {
		return err
	}
	m.probed.Store(&standing{Directory: founder.Directory, Member: true})
	m.log.Info("cluster founded", "cluster_id", image.ClusterID, "topics", image.Topics.Len())
	return nil
}
