package realnode

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// SparseDisk creates a file of the node that takes no space, or changes its size. It returns the path.
func (n *Node) SparseDisk(name string, size int64) (string, error) {
	f, err := os.OpenFile(n.Path(name), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return "", err
	}
	return f.Name(), errors.Join(f.Truncate(size), f.Close())
}

// CompareDisks returns an error if two files of equal size differ. It skips their common holes, so they can have
// terabytes.
func CompareDisks(pathA, pathB string) error {
	a, err := os.Open(pathA)
	if err != nil {
		return err
	}
	defer a.Close()
	b, err := os.Open(pathB)
	if err != nil {
		return err
	}
	defer b.Close()
	for _, f := range []*os.File{a, b} {
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) // readahead would fill the page cache with holes
	}
	return errors.Join(compareData(a, b), compareData(b, a))
}

// compareData compares the ranges in which a has data.
func compareData(a, b *os.File) error {
	const step = 1 << 20
	inA, inB := make([]byte, step), make([]byte, step)
	for end := int64(0); ; {
		off, err := a.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil
		}
		if err == nil {
			end, err = a.Seek(off, unix.SEEK_HOLE)
		}
		for ; err == nil && off < end; off += step {
			n := min(step, end-off)
			_, errA := a.ReadAt(inA[:n], off)
			_, errB := b.ReadAt(inB[:n], off)
			if err = errors.Join(errA, errB); err == nil && !bytes.Equal(inA[:n], inB[:n]) {
				err = fmt.Errorf("%s and %s differ in the %d bytes at offset %d", a.Name(), b.Name(), n, off)
			}
		}
		if err != nil {
			return err
		}
	}
}
