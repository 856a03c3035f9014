package disk

import (
	"bytes"
	"math/rand/v2"
	"os"
	"testing"

	"mars/internal/storage/snapshot"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// A power cut while the file is written leaves the old or the new fingerprint.
func TestTornFingerprint(t *testing.T) {
	seed := testutil.Seed(t)
	r := rand.New(rand.NewPCG(seed, 5))
	fsys := crashfs.New(seed)
	must(t, fsys.MkdirAll(logDir+"/local-a"))
	v := OpenFingerprint(fsys, fingerprintPath, logfile.Position{}, 0)
	sizes := map[int]bool{0: true}
	fsys.OnOp(func(c *crashfs.Cut) {
		left := OpenFingerprint(c.Crash(crashfs.Policies[r.IntN(len(crashfs.Policies))], r), fingerprintPath, logfile.Position{}, 0)
		if n := len(left.samples); !sizes[n] {
			t.Errorf("a power cut before %v leaves %d places, which no version had", c.Op.Kind, n)
		}
	})
	for n := range 20 {
		v.samples = append(v.samples, sample{Off: int64(n) * sampleSize})
		sizes[len(v.samples)] = true
		must(t, v.save(n%3 == 0))
	}
}

// The fingerprint file has its golden format after two changes.
func TestGoldenFingerprint(t *testing.T) {
	fsys := crashfs.New(1)
	must(t, fsys.MkdirAll(logDir+"/local-a"))
	v := OpenFingerprint(fsys, fingerprintPath, logfile.Position{}, 0)
	v.samples, v.wideCount = []sample{snapshot.SampleOf(4096, []byte("whole device")), snapshot.SampleOf(1<<40, []byte("last record"))}, 1
	must(t, v.save(true))
	must(t, v.dropWritten(ranges(4096, 512), logfile.Position{Log: name(1, "a"), Offset: 512}))
	got, err := fsys.ReadFile(fingerprintPath)
	must(t, err)
	const golden = "testdata/evidence"
	if *update {
		must(t, os.WriteFile(golden, got, 0o644))
	}
	want, err := os.ReadFile(golden)
	must(t, err)
	if !bytes.Equal(got, want) {
		t.Errorf("the file differs from %s; a new format needs a new version number", golden)
	}
	if v := OpenFingerprint(fsys, fingerprintPath, logfile.Position{}, 0); len(v.samples) != 1 || v.samples[0].Off != 1<<40 || v.wideCount != 0 {
		t.Errorf("samples %+v, want only that at 1 TiB", v.samples)
	}
}
