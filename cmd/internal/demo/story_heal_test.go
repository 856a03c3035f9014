package demo

import (
	"bytes"
	"testing"
)

func TestHealingNeedsDeviceAndDisk(t *testing.T) {
	s, n := &scenario{app: newApplication(blockSize)}, &node{name: "beta", dir: t.TempDir()}
	if err := n.makeDisk(blockSize); err != nil {
		t.Fatal(err)
	}
	if err := s.checkHealing(n, s.app.image); err != nil {
		t.Error(err)
	}
	if s.checkHealing(n, bytes.Repeat([]byte{1}, blockSize)) == nil {
		t.Error("a wrong device counts as healed")
	}
	if err := n.flipBit(superblockOffset); err != nil {
		t.Fatal(err)
	}
	if s.checkHealing(n, s.app.image) == nil {
		t.Error("a disk with a flipped bit counts as healed")
	}
}
