package realnode

import (
	"errors"
	"os"
	"testing"
)

// TestCompareDisks: a byte differs from a hole on either side, and a written zero does not.
func TestCompareDisks(t *testing.T) {
	const size = 1 << 40
	n := Node{Dir: t.TempDir()}
	a, errA := n.SparseDisk("a", size)
	b, errB := n.SparseDisk("b", size)
	f, err := os.OpenFile(a, os.O_WRONLY, 0)
	if err := errors.Join(errA, errB, err); err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for value, off := range []int64{size / 2, size - 1} {
		if _, err := f.WriteAt([]byte{byte(value)}, off); err != nil {
			t.Fatal(err)
		}
		for _, err := range []error{CompareDisks(a, b), CompareDisks(b, a)} {
			if (err == nil) != (value == 0) {
				t.Errorf("the byte %d beside a hole: %v", value, err)
			}
		}
	}
}
