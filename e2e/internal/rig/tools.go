//go:build e2e

package rig

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
)

// MiB is a mebibyte.
const MiB = 1 << 20

// SyncPath makes a file or directory durable.
func SyncPath(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Tool runs a program, which must succeed, and returns its output.
func Tool(t testing.TB, name string, args ...string) string {
	t.Helper()
	out, err := TryTool(t, name, args...)
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return out
}

// TryTool is Tool for a program that may fail.
func TryTool(t testing.TB, name string, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Extended(2*time.Minute))
	defer cancel()
	cmd := exec.CommandContext(ctx, testutil.Program(t, name), args...)
	// Python programs of the distribution need the distribution's python.
	cmd.Env = append(os.Environ(), "PATH=/usr/sbin:/usr/bin:/sbin:/bin:"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		t.Fatalf("%s %s does not end\n%s", name, strings.Join(args, " "), out)
	}
	return string(out), err
}

// RandomFile writes a file of zeroes and incompressible data.
func RandomFile(t testing.TB, path string, size int, seed uint64) []byte {
	t.Helper()
	p := make([]byte, size)
	rnd := rand.New(rand.NewPCG(seed, 7))
	for off := 0; off < size; off += 64 << 10 {
		if rnd.IntN(3) == 0 {
			continue
		}
		for i := off; i < min(size, off+64<<10); i++ {
			p[i] = byte(rnd.Uint32())
		}
	}
	if err := os.WriteFile(path, p, 0o600); err != nil {
		t.Fatal(err)
	}
	return p
}

// Unpack extracts an archive with the original time stamps. to returns the path for each entry.
func Unpack(t testing.TB, archive string, to func(name string) string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := decompress(f)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	for tr := tar.NewReader(z); ; {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		path := to(filepath.Clean(h.Name))
		switch h.Typeflag {
		case tar.TypeDir:
			err = os.MkdirAll(path, 0o700)
		case tar.TypeSymlink:
			err = vfs.OS.Symlink(h.Linkname, path, h.ModTime)
		case tar.TypeReg:
			var b []byte
			if b, err = io.ReadAll(tr); err == nil {
				err = errors.Join(os.WriteFile(path, b, 0o600), os.Chtimes(path, h.ModTime, h.ModTime))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// decompress reads a file with the suffix .zst or .gz.
func decompress(f *os.File) (io.ReadCloser, error) {
	if filepath.Ext(f.Name()) != ".zst" {
		return gzip.NewReader(f)
	}
	z, err := zstd.NewReader(f)
	if err != nil {
		return nil, err
	}
	return z.IOReadCloser(), nil
}

// Same fails the test if the contents differ.
func Same(t testing.TB, what string, got, want []byte) {
	t.Helper()
	diffs, err := logoracle.Compare(bytes.NewReader(got), bytes.NewReader(want), int64(len(want)), 3)
	if err != nil || len(diffs) > 0 || len(got) != len(want) {
		t.Fatalf("%s: %d bytes, want %d; differs at %v, %v", what, len(got), len(want), diffs, err)
	}
}

// Seeded returns a generator whose seed is printed.
func Seeded(t testing.TB) *rand.Rand {
	seed := testutil.Seed(t)
	return rand.New(rand.NewPCG(seed, 1))
}

// Exists reports whether a path exists. It does not follow a link.
func Exists(path string) bool { _, err := os.Lstat(path); return err == nil }

// CopyFile copies a file or directory, and returns the output and the exit code of cp.
func CopyFile(from, to string) (string, int) {
	cmd := exec.Command("cp", "-rp", from, to)
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

// Stopwatch logs how long a test has taken up to several points.
func Stopwatch(t testing.TB) func(what string) {
	begin := time.Now()
	return func(what string) {
		t.Helper()
		t.Logf("%v: %s", time.Since(begin).Round(100*time.Millisecond), what)
	}
}

// NeedBlockLayer skips the test, with a reason, if a filesystem cannot be mounted over NBD.
func NeedBlockLayer(t testing.TB, tools ...string) {
	t.Helper()
	if os.Geteuid() != 0 {
		testutil.Skip(t, "mounting needs root")
	}
	for _, dev := range []string{"/dev/fuse", "/dev/loop-control"} {
		if _, err := os.Stat(dev); err != nil {
			testutil.Skip(t, "no "+dev)
		}
	}
	for _, name := range append([]string{"nbdfuse", "losetup", "mke2fs"}, tools...) {
		testutil.Program(t, name)
	}
}

// Often calls look repeatedly until end is called or the test ends.
func Often(t testing.TB, every time.Duration, look func()) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	end = sync.OnceFunc(func() { cancel(); wg.Wait() })
	wg.Go(func() {
		for ctx.Err() == nil {
			look()
			select {
			case <-ctx.Done():
			case <-time.After(every):
			}
		}
	})
	t.Cleanup(end)
	return end
}

// ReadFile returns the content of a file, which must exist.
func ReadFile(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Repeat calls f n times, and longer if MARS_SOAK is set.
func Repeat(t testing.TB, n int, f func(i int)) int {
	long := testutil.SoakTime(t)
	end := time.Now().Add(long)
	i := 0
	for ; i < n || (long > 0 && time.Now().Before(end)); i++ {
		f(i)
		if t.Failed() {
			t.Fatalf("stopped after round %d", i)
		}
	}
	return i
}

// OneLine joins the words of a text with single blanks.
func OneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// WriteFile writes a file, and creates its directory.
func WriteFile(t testing.TB, name string, mode os.FileMode, text string) {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(name), 0o755)
	if err == nil {
		err = os.WriteFile(name, []byte(text), mode)
	}
	if err != nil {
		t.Fatal(err)
	}
}
