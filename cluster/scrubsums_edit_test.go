package cluster

import (
	"errors"
	"os"
	"testing"

	"mars/internal/format/schema"
)

// editImage changes the closed disk of n after its first bytes. It removes the samples, which could refuse the disk by
// chance.
func (n *testNode) editImage() {
	n.t.Helper()
	samples := n.cfg.Root + "/" + schema.SamplesFile.Of("r0", n.name).Path
	if err := os.Remove(samples); err != nil && !errors.Is(err, os.ErrNotExist) {
		n.t.Fatal(err)
	}
	n.flip(oldData)
}

// A sync copies an offline edit of the primary's image, and a repair keeps it.
func TestEditedImageWins(t *testing.T) {
	t.Run("after a stop", func(t *testing.T) { editedImageWins(t, (*testNode).stop) })
	t.Run("after a crash", func(t *testing.T) { editedImageWins(t, (*testNode).kill) })
}

func editedImageWins(t *testing.T, stop func(*testNode)) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		v.agree("a equal, b equal")
		stop(a)
		a.editImage()
		a.start()
		v.writeBlock(mib, 'X')
		a.verify(schema.VerifyCompare, "a different tie, b different tie")
		v.syncAgain(b)
		a.verify(schema.VerifyRepair, "a equal, b equal")
		v.wantByte(oldData, 'A'^1)
	})
}

// The digests of the primary still decide against an edit of a secondary.
func TestEditedSecondaryLoses(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		v.agree("a equal, b equal")
		b.whileDetached(b.editImage)
		a.verify(schema.VerifyRepair, "a equal, b repaired")
		v.wantByte(oldData, 'A')
	})
}

// A change of the mode of the closed image, a hard link and an exact copy leave the protection against bit rot.
func TestUneditedImageKeepsDigests(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b")
		a := v.nodes[0]
		v.agree("a equal, b equal")
		for _, handle := range []func(image string) error{
			func(image string) error { return os.Chmod(image, 0o640) },
			func(image string) error { return os.Link(image, image+".link") },
			replaceByCopy,
		} {
			a.stop()
			if err := handle(a.disk); err != nil {
				t.Fatal(err)
			}
			a.start()
			v.writeBlock(mib, 'X')
		}
		a.flip(oldData)
		a.verify(schema.VerifyRepair, "a repaired, b equal")
		v.wantByte(oldData, 'A')
	})
}

// The writes of marsd before a crash or a reload are no edit, and neither is its probe of the image after a start.
func TestRestartsKeepDigests(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b")
		a := v.nodes[0]
		v.agree("a equal, b equal")
		v.writeBlock(mib, 'X')
		for range 3 {
			a.kill()
			a.start()
			a.device("r0").Close()
		}
		a.reloadMarsd()
		v.writeBlock(mib, 'Y')
		a.flip(oldData)
		a.verify(schema.VerifyRepair, "a repaired, b equal")
		v.wantByte(oldData, 'A')
	})
}

// replaceByCopy gives a file another inode, as cp -p and mv do.
func replaceByCopy(path string) error {
	info, statErr := os.Stat(path)
	content, readErr := os.ReadFile(path)
	if err := errors.Join(statErr, readErr); err != nil {
		return err
	}
	copied := path + ".copy"
	return errors.Join(os.WriteFile(copied, content, info.Mode()), os.Chtimes(copied, info.ModTime(), info.ModTime()), os.Rename(copied, path))
}
