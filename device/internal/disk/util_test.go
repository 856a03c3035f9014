package disk

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"

	"mars/logfile"
)

const (
	logDir          = "/mars/resource-r"
	writtenPath     = logDir + "/local-a/written"
	fingerprintPath = logDir + "/local-a/disk"
	diskPath        = "/dev/disk"

	testRegion = 8 << 10
)

func name(seq int, host string) logfile.Name { return logfile.Name{Seq: seq, Host: host} }

func fill(r *rand.Rand, p []byte) {
	for i := range p {
		p[i] = byte(r.Uint32())
	}
}

// diff returns an error if the contents differ.
func diff(got, want []byte) error {
	if !bytes.Equal(got, want) {
		return errors.New("the disk has other content than its model")
	}
	return nil
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantErr(t testing.TB, err, target error, text string) {
	t.Helper()
	if err == nil || (target != nil && !errors.Is(err, target)) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got error %v, want %v with %q", err, target, text)
	}
}

// blocks returns the number of 512-byte blocks that a file occupies.
func blocks(t *testing.T, path string) int64 {
	t.Helper()
	st, err := os.Stat(path)
	must(t, err)
	return st.Sys().(*syscall.Stat_t).Blocks
}
