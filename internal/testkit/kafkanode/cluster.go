// SPDX-License-Identifier: Apache-2.0

package kafkanode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
)

// StartCluster starts a cluster with the given number of nodes, and returns once all of them serve. Each node is a
// broker and a voter of the controller quorum. The node at index i has the id i+1, and uses the subdirectory of cfg.Dir
// that is named after its id. The caller must stop or kill each node.
func StartCluster(ctx context.Context, cfg Config, size int) ([]*Node, error) {
	if size < 1 {
		return nil, fmt.Errorf("a cluster of Apache Kafka needs at least one node, not %d", size)
	}
	nodes := make([]*Node, size)
	for i := range nodes {
		own := cfg
		own.Dir = filepath.Join(cfg.Dir, strconv.Itoa(i+1))
		err := os.Mkdir(own.Dir, 0o755)
		if err != nil {
			return nil, fmt.Errorf("make a node's folder: %w", err)
		}
		if nodes[i], err = newNode(own, i+1); err != nil {
			return nil, err
		}
	}
	if err := configure(nodes); err != nil {
		return nil, err
	}
	id := newClusterID()
	if err := onAll(nodes, func(n *Node) error { return n.format(ctx, id) }); err != nil {
		return nil, err
	}
	// A node serves only once a majority runs, so all start at once.
	err := onAll(nodes, func(n *Node) error {
		if err := n.start(); err != nil {
			return fmt.Errorf("start node %d of Apache Kafka: %w\n%s", n.id, err, n.Tail())
		}
		return nil
	})
	if err != nil {
		for _, n := range nodes {
			n.Kill()
		}
		return nil, err
	}
	return nodes, nil
}

// onAll calls f for all nodes concurrently and joins the errors.
func onAll(nodes []*Node, f func(*Node) error) error {
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { errs[i] = f(n) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
