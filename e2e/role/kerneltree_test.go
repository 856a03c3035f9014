//go:build e2e

package role

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/format/value"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/oracle/logoracle"
	"mars/symlinktree"
)

// The fixtures come from the kernel module of the original; testdata/kernel/README.md describes them.
const (
	kernelRes  = symlinktree.Resource("mydata")
	kernelSize = 64 * rig.MiB
)

// unpackKernelTree creates /mars of n from an archive.
func unpackKernelTree(n *rig.Node, archive string) {
	n.T.Helper()
	rig.Unpack(n.T, filepath.Join("testdata", "kernel", archive), func(name string) string {
		return filepath.Join(n.Root(), strings.TrimPrefix(name, "mars"))
	})
}

// plant creates /mars of n from a listing, with empty logfiles. keep selects the entries.
func plant(n *rig.Node, listing string, keep func(path string) bool) {
	n.T.Helper()
	for line := range strings.Lines(string(rig.ReadFile(n.T, filepath.Join("../..", "symlinktree", "testdata", "kernel", listing)))) {
		left, text, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " -> ")
		f := strings.Fields(left)
		if !ok || len(f) != 5 {
			n.T.Fatalf("%s: bad line %q", listing, line)
		}
		sec, frac, _ := strings.Cut(f[3], ".")
		stamp, err := value.ParseStamp(sec + "." + frac[:9])
		if err != nil {
			n.T.Fatal(err)
		}
		rel := strings.TrimPrefix(f[4], "./")
		if path := filepath.Join(n.Root(), rel); keep(rel) {
			switch f[0] {
			case "d":
				err = os.MkdirAll(path, 0o700)
			case "f":
				err = os.WriteFile(path, nil, 0o600)
			case "l":
				err = vfs.OS.Symlink(text, path, stamp.Time())
			}
			if err != nil {
				n.T.Fatal(err)
			}
		}
	}
}

// kernelImage returns the disk, initially zero, of a primary that crashed during writeback: all records up to clean,
// and every second one from there to dirty.
func kernelImage(t testing.TB, log []byte, name string, clean, dirty int64) []byte {
	t.Helper()
	img := make([]byte, kernelSize)
	i := 0
	err := logoracle.Parse(bytes.NewReader(log), name, dirty, logoracle.Options{Original: true, Size: kernelSize}, func(r *logoracle.Record) error {
		i++
		if r.End <= clean || i%2 == 0 {
			copy(img[r.Pos:], r.Data)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return img
}

// borders returns the end offsets of all records.
func borders(t testing.TB, log []byte, name string) []int64 {
	t.Helper()
	list, err := logoracle.Borders(bytes.NewReader(log), name, int64(len(log)), logoracle.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// kernelDevice reads the whole device mydata of n.
func kernelDevice(n *rig.Node) []byte { n.T.Helper(); return n.Content(string(kernelRes)) }
