package demo

import (
	"context"
	"errors"
	"fmt"
	"os"

	"mars/internal/format/schema"
)

// healFlippedBit damages the first block on the disk of the primary, and reads the device.
func (s *scenario) healFlippedBit(ctx context.Context) error {
	b := s.beta()
	if err := s.awaitChecksums(ctx, b); err != nil {
		return err
	}
	if err := s.awaitReplay(ctx, s.alpha(), s.gamma()); err != nil {
		return err
	}
	if err := b.flipBit(superblockOffset); err != nil {
		return err
	}
	s.ui.say("One bit of the ext4 superblock flips on the disk of beta. Then an application reads the device.")
	got, err := s.readDevice(ctx, b)
	if err != nil {
		return err
	}
	if err := s.checkHealing(b, got); err != nil {
		return err
	}
	s.ui.check("it gets the right data: beta has noticed the wrong checksum, and has healed its disk from a replica")
	return nil
}

// superblockOffset is the place of the superblock of ext4, in bytes. It is in the first block.
const superblockOffset = 1024

// checkHealing returns an error unless both the device and the first block on the disk of n have what was written.
func (s *scenario) checkHealing(n *node, device []byte) error {
	if err := (content{"the device on " + n.name, device}).equals(s.app.image); err != nil {
		return err
	}
	block, err := n.firstBlock()
	if err != nil {
		return err
	}
	return content{"the disk of " + n.name, block}.equals(s.app.image[:blockSize])
}

// awaitChecksums waits until each block on the disk of a node has a checksum.
func (s *scenario) awaitChecksums(ctx context.Context, n *node) error {
	path, complete := schema.ChecksumsCovered.Of(resource, n.name).To(schema.ChecksumCoverage{Percent: 100})
	return s.until(ctx, n.name+" has all checksums", func() (bool, string) {
		share := n.get(path)
		return share == complete, share
	})
}

// flipBit inverts one bit directly on the disk, without a write through marsd.
func (n *node) flipBit(off int64) error {
	f, err := os.OpenFile(n.disk(), os.O_RDWR|os.O_SYNC, 0)
	if err != nil {
		return err
	}
	var b [1]byte
	if _, err = f.ReadAt(b[:], off); err == nil {
		_, err = f.WriteAt([]byte{b[0] ^ 1}, off)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("flip a bit on the disk of %s: %w", n.name, err)
	}
	return nil
}
