// SPDX-License-Identifier: Apache-2.0

package vfs

import "slices"

// Kill returns the disk as it would be found after kill -9 at this moment. m is not affected. The page cache survives,
// so all changes are present. A later [CrashMem.Crash] may still lose the unsynced ones.
func (m *CrashMem) Kill() *CrashMem {
	m.mu.RLock()
	defer m.mu.RUnlock()
	after, nodes := NewCrashMem(), copies{nil: nil}
	after.root = nodes.of(m.root)
	for _, mv := range m.moves {
		parts := slices.Clone(mv.parts)
		for i, p := range parts {
			parts[i].dir, parts[i].to = nodes.of(p.dir), nodes.of(p.to)
		}
		after.moves = append(after.moves, &move{parts})
	}
	return after
}

// copies maps each node to its copy.
type copies map[*node]*node

// of returns the copy of n, including its unsynced changes.
func (c copies) of(n *node) *node {
	if done, ok := c[n]; ok {
		return done
	}
	if n.entries == nil {
		f := &node{content: n.content.clone(), mtime: n.mtime}
		for _, e := range n.edits {
			f.edits = append(f.edits, new(*e))
		}
		c[n] = f
		return f
	}
	d := newDir()
	c[n] = d
	for name, child := range n.entries {
		d.entries[name] = c.of(child)
	}
	for name, child := range n.durable {
		d.durable[name] = c.of(child)
	}
	return d
}
