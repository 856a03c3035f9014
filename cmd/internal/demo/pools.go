package demo

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
)

const poolName = "main"

// makePools gives each node a directory in which marsd creates the disks.
func (s *scenario) makePools() error {
	sites := []string{"east", "west", "north"}
	for i, n := range s.nodes {
		pool := filepath.Join(n.dir, "pool")
		if err := os.Mkdir(pool, 0o700); err != nil {
			return err
		}
		n.pool = poolName + " dir=" + pool + " site=" + sites[i]
	}
	return nil
}

// awaitPools waits until alpha knows the pools of all nodes.
func (s *scenario) awaitPools(ctx context.Context) error {
	hasAll := func(list []byte) bool { return bytes.Count(list, []byte("site=")) == len(s.nodes) }
	_, err := s.awaitOutput(ctx, s.alpha(), "each node offers its pool", hasAll, "list", "pools")
	return err
}

// linkDisks makes the disks that marsd has created in the pools available at the paths that they have in the tour.
func (s *scenario) linkDisks() error {
	for _, n := range s.nodes {
		if err := os.Symlink(n.get(res("data-"+n.name)), n.disk()); err != nil {
			return err
		}
	}
	return nil
}
