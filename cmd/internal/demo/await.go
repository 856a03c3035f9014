package demo

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/wait"
)

// until waits for a condition. look reports whether it holds, and for the error message what it has seen.
func (s *scenario) until(ctx context.Context, what string, look func() (done bool, seen string)) error {
	deadline := time.Now().Add(waitLimit)
	for {
		done, seen := look()
		if done {
			return nil
		}
		if err := s.app.failed(); err != nil {
			return fmt.Errorf("the application's I/O failed: %w", err)
		}
		for _, n := range s.nodes {
			if n.cmd != nil && !n.running() {
				return fmt.Errorf("marsd of %s has ended while waiting until %s", n.name, what)
			}
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("not reached within %v: %s (%s)", waitLimit, what, seen)
		}
		if err := wait.Sleep(ctx, poll); err != nil {
			return err
		}
	}
}

// someWrites is the number of writes that shows that the application works.
const someWrites = 500

// awaitWrites waits until the application has made further writes.
func (s *scenario) awaitWrites(ctx context.Context, count int64) error {
	enough := s.app.written() + count
	return s.until(ctx, "the application has continued to write", func() (bool, string) {
		n := s.app.written()
		return n >= enough, fmt.Sprintf("%d writes", n)
	})
}

// awaitStandby waits until a node is ready to be promoted.
func (s *scenario) awaitStandby(ctx context.Context, primary, n *node) error {
	return s.until(ctx, n.name+" is a standby", func() (bool, string) {
		list, _, _ := primary.marsadm(ctx, "view-standbys", resource)
		return slices.Contains(strings.Fields(string(list)), n.name), primary.get(schema.FailoverState.Of(resource, primary.name).Path)
	})
}

// awaitReplay waits until nodes have replayed all that beta has written.
func (s *scenario) awaitReplay(ctx context.Context, nodes ...*node) error {
	if err := s.quiet(ctx, s.beta(), false, "consistent", resource, "--", "true"); err != nil {
		return err
	}
	return s.until(ctx, "the replicas have replayed everything", func() (bool, string) {
		want := s.beta().get(res("replay-beta"))
		for _, n := range nodes {
			if got := n.get(res("replay-" + n.name)); got != want {
				return false, n.name + " is at " + got
			}
		}
		return true, ""
	})
}

// awaitOutput repeats a command of marsadm until its output is accepted, and returns that output.
func (s *scenario) awaitOutput(ctx context.Context, n *node, what string, accept func([]byte) bool, args ...string) ([]byte, error) {
	var stdout, stderr []byte
	err := s.until(ctx, what, func() (bool, string) {
		stdout, stderr, _ = n.marsadm(ctx, args...)
		return accept(stdout), string(stdout) + string(stderr)
	})
	return stdout, err
}

// awaitDevice waits until n is the primary and serves the device.
func (s *scenario) awaitDevice(ctx context.Context, n *node) error {
	return s.until(ctx, n.name+" serves the device", func() (bool, string) {
		if primary := n.get(res("primary")); primary != n.name {
			return false, "the primary is " + primary
		}
		c, err := s.dial(ctx, n)
		if err != nil {
			return false, err.Error()
		}
		c.Close()
		return true, ""
	})
}

// awaitLinks waits until links exist, and have the same values on all nodes.
func (s *scenario) awaitLinks(ctx context.Context, paths []string) error {
	return s.until(ctx, "all nodes have the same links", func() (bool, string) {
		for _, path := range paths {
			for _, n := range s.nodes {
				if value := n.get(path); value == "" || value != s.beta().get(path) {
					return false, fmt.Sprintf("%s is %q on %s", path, value, n.name)
				}
			}
		}
		return true, ""
	})
}

// awaitDamage waits until no disk has the superblock of the file system.
func (s *scenario) awaitDamage(ctx context.Context) error {
	return s.until(ctx, "the damage has reached all disks", func() (bool, string) {
		for _, n := range s.nodes {
			first, err := n.firstBlock()
			if err != nil {
				return false, err.Error()
			}
			if isExt4(first) {
				return false, n.name + " has the file system"
			}
		}
		return true, ""
	})
}
