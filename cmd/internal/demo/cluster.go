package demo

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/nbdclient"
	"mars/symlinktree"
)

// res is a path below the resource's directory.
func res(name string) string { return symlinktree.Resource(resource).Dir() + "/" + name }

// formCluster starts the daemons, and makes one cluster of them.
func (s *scenario) formCluster(ctx context.Context) error {
	a := s.alpha()
	if err := s.marsadm(ctx, a, "create-cluster", "--ip="+a.addr); err != nil {
		return err
	}
	if err := s.startDaemon(ctx, a); err != nil {
		return err
	}
	s.ui.say("Watch the cluster in a browser: http://%s/", a.page())
	for _, n := range s.nodes[1:] {
		// On real machines this is scp: the secret admits a node to the cluster.
		s.ui.command(n.name, fmt.Sprintf("cp %s %s", input.ShellWord(a.secret()), input.ShellWord(n.secret())))
		secret, err := os.ReadFile(a.secret())
		if err != nil {
			return err
		}
		if err := os.WriteFile(n.secret(), secret, 0o600); err != nil {
			return err
		}
		if err := s.startDaemon(ctx, n); err != nil {
			return err
		}
		if err := s.marsadm(ctx, n, "join-cluster", a.name, a.addr, "--ip="+n.addr); err != nil {
			return err
		}
	}
	g := s.gamma()
	return s.until(ctx, "gamma knows all members", func() (bool, string) {
		for _, n := range s.nodes {
			if g.get(schema.Address.Of(n.name).Path) != n.addr {
				return false, "no address of " + n.name
			}
		}
		return true, ""
	})
}

// dial connects to the device of n.
func (s *scenario) dial(ctx context.Context, n *node) (*nbdclient.Client, error) {
	c, err := nbdclient.Dial(ctx, s.export(n))
	if err != nil {
		return nil, err
	}
	if c.Size() != s.opt.Size {
		c.Close()
		return nil, fmt.Errorf("the device has %d bytes instead of %d", c.Size(), s.opt.Size)
	}
	return c, nil
}

// readDevice returns the whole content of the device of n.
func (s *scenario) readDevice(ctx context.Context, n *node) ([]byte, error) {
	c, err := s.dial(ctx, n)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	got := make([]byte, s.opt.Size)
	return got, c.Read(ctx, got, 0)
}

// writeFilesystem writes the ext4 image onto the device of alpha, and returns how long that took.
func (s *scenario) writeFilesystem(ctx context.Context) (time.Duration, error) {
	img, err := image()
	if err != nil {
		return 0, err
	}
	c, err := s.dial(ctx, s.alpha())
	if err != nil {
		return 0, err
	}
	defer c.Close()
	copy(s.app.image, img)
	const piece = 256 << 10
	begin := time.Now()
	for off := int64(0); off < imageSize; off += piece {
		if err := c.Write(ctx, img[off:off+piece], off); err != nil {
			return 0, err
		}
	}
	err = c.Flush(ctx)
	return time.Since(begin), err
}

// overwrite fills the first blocks of the device of n, so that write number fatal hits block 0.
func (s *scenario) overwrite(ctx context.Context, n *node, blocks, fatal int64) error {
	c, err := s.dial(ctx, n)
	if err != nil {
		return err
	}
	defer c.Close()
	for i := range blocks {
		if err := c.Write(ctx, bytes.Repeat([]byte{'X'}, blockSize), (i+blocks-fatal)%blocks*blockSize); err != nil {
			return err
		}
	}
	return c.Flush(ctx)
}
