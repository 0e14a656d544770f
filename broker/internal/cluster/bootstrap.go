// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/mesh"
	"github.com/millrace/millrace/broker/internal/meta"
)

// This file finds or founds the cluster at a broker's first start. The broker probes its seeds, which are the
// configured addresses of the cluster's brokers.

// A probeReply is a broker's response to another broker that is looking for its cluster.
type probeReply struct {
	Directory uint64
	Member    bool // the responding broker has founded or joined a cluster
	Single    bool // it has run as a single broker, and is about to found a cluster with that data
	Seeds     []string
}

const askProbe mesh.Method[struct{}, probeReply] = "standing"

// probePause is the time between two rounds of probing the other brokers.
const probePause = 100 * time.Millisecond

// findCluster blocks until this broker has founded a cluster or discovered an existing one. It is called if the data
// directory does not belong to a cluster yet.
//
// A broker whose directory has the data of a single broker founds a cluster immediately. If all directories are empty,
// the first seed founds the cluster. It first waits until all other seeds have responded that they are empty and have
// the same seed list. Otherwise a broker that has lost its disk could found a second cluster.
func (m *Member) findCluster(ctx context.Context) error {
	cfg := &m.cfg.Quorum
	for round := 0; ; round++ {
		s := m.survey(ctx)
		switch other := cmp.Or(s.member, s.single); {
		case len(s.wrongSecret) > 0 && len(s.wrongSecret) == len(cfg.Seeds)-1:
			return s.wrongSecret[0]
		case m.disk.Single() && other != "":
			return fmt.Errorf("%s has the data of a single broker, which only the first member of a cluster can keep, and the broker at %s has data too: "+
				"start this one with an empty directory", m.cfg.Dir, other)
		case m.disk.Single():
			return m.found()
		case s.member != "":
			m.setProbeReply(true, false)
			return nil
		case len(s.unreachable) > 0 && round%100 == 10:
			m.log.Warn("waiting for all brokers of a new cluster to start", "missing", errors.Join(s.unreachable...))
		case len(s.unreachable) > 0 || other != "":
		case s.otherList != nil:
			return s.otherList
		case cfg.Seeds[0] == cfg.Addr:
			return m.found()
		}
		if !machine.Pause(ctx, probePause) {
			return fmt.Errorf("wait for the other brokers of the cluster: %w", ctx.Err())
		}
	}
}

// setProbeReply sets the broker's response to probes.
func (m *Member) setProbeReply(member, single bool) {
	m.probed.Store(&probeReply{m.disk.Self.Directory, member, single, m.cfg.Quorum.Seeds})
}

// A survey summarizes the responses of the other seeds.
type survey struct {
	member, single           string  // addresses of seeds that replied with Member and Single, respectively
	unreachable, wrongSecret []error // seeds with a wrong secret count as unreachable too
	otherList                error
}

func (m *Member) survey(ctx context.Context) (s survey) {
	seeds := m.cfg.Quorum.Seeds
	for i, a := range m.probe(ctx, seeds) {
		switch addr := seeds[i]; {
		case errors.Is(a.err, mesh.ErrSecret):
			err := fmt.Errorf("%s: %w", addr, mesh.ErrSecret)
			s.unreachable, s.wrongSecret = append(s.unreachable, err), append(s.wrongSecret, err)
		case a.err != nil:
			s.unreachable = append(s.unreachable, a.err)
		case a.Directory == m.disk.Self.Directory:
		case a.Member:
			s.member = addr
		case a.Single:
			s.single = addr
		case !slices.Equal(a.Seeds, seeds):
			s.otherList = fmt.Errorf("the brokers of a new cluster need the same list in the same order: this one has %s, and the one at %s has %s",
				strings.Join(seeds, ","), addr, strings.Join(a.Seeds, ","))
		}
	}
	return s
}

type probeResult struct {
	probeReply
	err error
}

// missing returns the addresses of the seeds and known brokers that do not respond.
func (m *Member) missing(ctx context.Context) (silent []string) {
	addrs := slices.Clone(m.cfg.Quorum.Seeds)
	for b := range m.Meta.Image().Brokers.All() {
		if b.Directory != m.probed.Load().Directory && !slices.Contains(addrs, b.Addr) {
			addrs = append(addrs, b.Addr)
		}
	}
	for i, a := range m.probe(ctx, addrs) {
		if a.err != nil {
			silent = append(silent, addrs[i])
		}
	}
	return silent
}

func (m *Member) probe(ctx context.Context, addrs []string) []probeResult {
	answers := make([]probeResult, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		if addr == m.cfg.Quorum.Addr {
			answers[i].probeReply = *m.probed.Load()
			continue
		}
		wg.Go(func() {
			answers[i].probeReply, answers[i].err = mesh.Call(ctx, m.Mesh, addr, askProbe, struct{}{}, m.session())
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
	m.setProbeReply(true, false)
	m.log.Info("cluster founded", "cluster_id", image.ClusterID, "topics", image.Topics.Len())
	return nil
}
