package demo

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"mars/internal/format/wording"
	"mars/internal/sys/vfs"
)

// content is data that must be equal to what was written.
type content struct {
	what string
	got  []byte
}

// equals returns an error that names the first block that differs.
func (c content) equals(want []byte) error {
	if len(c.got) != len(want) {
		return fmt.Errorf("%s has %d bytes instead of %d", c.what, len(c.got), len(want))
	}
	for off := 0; off < len(want); off += blockSize {
		if !bytes.Equal(c.got[off:off+blockSize], want[off:off+blockSize]) {
			return fmt.Errorf("%s differs from what was written, first in the block at %d", c.what, off)
		}
	}
	return nil
}

// compare checks whole contents against what was written.
func (s *scenario) compare(list []content) error {
	want := sha256.Sum256(s.app.image)
	links := []link{{"written", fmt.Sprintf("sha256 %x", want[:16])}}
	for _, c := range list {
		have := sha256.Sum256(c.got)
		links = append(links, link{c.what, fmt.Sprintf("sha256 %x", have[:16])})
	}
	s.ui.links(links)
	for _, c := range list {
		if err := c.equals(s.app.image); err != nil {
			return err
		}
	}
	s.ui.check("all %s are equal", wording.SizeText(int64(len(s.app.image))))
	return nil
}

// fsck checks the filesystem that was read back with e2fsck, if that is installed.
func (s *scenario) fsck(ctx context.Context, img []byte) error {
	if _, err := exec.LookPath("e2fsck"); err != nil {
		return nil
	}
	f := filepath.Join(s.dir, "readback.img")
	if err := os.WriteFile(f, img, 0o600); err != nil {
		return err
	}
	defer os.Remove(f)
	out, err := exec.CommandContext(ctx, "e2fsck", "-fn", f).CombinedOutput()
	if err != nil {
		s.ui.output(out, 20)
		return fmt.Errorf("e2fsck of the filesystem on beta: %w", err)
	}
	s.ui.check("e2fsck -fn: the filesystem on beta is clean")
	return nil
}

// readDisks detaches the disks and reads them. A cluster that is kept gets them back.
func (s *scenario) readDisks(ctx context.Context) ([]content, error) {
	// The primary goes last, so that the others get everything that it wrote.
	for _, n := range []*node{s.alpha(), s.gamma(), s.beta()} {
		if err := s.marsadm(ctx, n, "down", resource); err != nil {
			return nil, err
		}
	}
	var disks []content
	for _, n := range s.nodes {
		got, err := vfs.ReadFile(vfs.OS, n.disk(), s.opt.Size)
		if err != nil {
			return nil, err
		}
		disks = append(disks, content{"the disk of " + n.name, got})
	}
	if !s.opt.Keep {
		return disks, nil
	}
	for _, n := range []*node{s.beta(), s.alpha(), s.gamma()} {
		if err := s.marsadm(ctx, n, "up", resource); err != nil {
			return nil, err
		}
	}
	return disks, nil
}
