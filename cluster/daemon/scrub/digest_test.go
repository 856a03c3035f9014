package scrub

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	testFile    = "/local/digests"
	testToken   = "5f1d0c3a9b7e4a62"
	testSize    = 3<<20 + 4096 + 512 // the last chunk is short
	page        = 4096
	digestChunk = scrubsums.MinChunk
	maxChunk    = 4 << 20
)

var testAt = logfile.Position{Log: logfile.Name{Seq: 3, Host: "hosta"}, Offset: 8192}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// scannedReplica is a snapshot in memory, and the file system of its node.
type scannedReplica struct {
	fs    *crashfs.FS
	at    logfile.Position
	size  int64
	pages map[int64][]byte // by offset; the others are holes
	bad   []int64          // offsets that cannot be read
	delay time.Duration    // of each read

	mu       sync.Mutex
	released int64
	read     int64 // bytes
}

// newReplica returns a replica with the same data in each call, and a hole in its second MiB.
func newReplica() *scannedReplica {
	r := &scannedReplica{fs: crashfs.New(1), at: testAt, size: testSize, pages: map[int64][]byte{}}
	random := rand.NewChaCha8([32]byte{})
	for off := int64(0); off < testSize; off += page {
		if off>>20 != 1 {
			random.Read(r.page(off))
		}
	}
	return r
}

// page returns the page of an offset, and allocates it.
func (r *scannedReplica) page(off int64) []byte {
	if off -= off % page; r.pages[off] == nil {
		r.pages[off] = make([]byte, page)
	}
	return r.pages[off]
}

func (r *scannedReplica) flip(off int64) { r.page(off)[off%page] ^= 1 }

func (r *scannedReplica) Extent(off, end int64) (length int64, zero bool, err error) {
	if r.pages[off-off%page] == nil {
		for at := range r.pages {
			if at > off {
				end = min(end, at)
			}
		}
		return end - off, true, nil
	}
	at := off
	for at < end && r.pages[at] != nil {
		at += page
	}
	return min(at, end) - off, false, nil
}

func (r *scannedReplica) ReadDirect(p []byte, off int64) error {
	time.Sleep(r.delay)
	r.mu.Lock()
	defer r.mu.Unlock()
	end := off + int64(len(p))
	if off < r.released || off%page != 0 || end > r.size {
		return fmt.Errorf("read of %d..%d, released before %d: %w", off, end, r.released, syscall.EINVAL)
	}
	if slices.ContainsFunc(r.bad, func(bad int64) bool { return off <= bad && bad < end }) {
		return snapshot.ErrUnreadable
	}
	r.read += int64(len(p))
	clear(p)
	for at := off; at < end; at += page {
		copy(p[at-off:], r.pages[at])
	}
	return nil
}

func (r *scannedReplica) Release(before int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.released = max(r.released, before)
}

// scan runs a job with the file and, unless it has one, the token of the tests.
func (r *scannedReplica) scan(ctx context.Context, job ScanJob) (Summary, error) {
	job.FS, job.File = r.fs, testFile
	if job.Token == "" {
		job.Token = testToken
	}
	return scan(ctx, job, r, r.at, r.size)
}

// digests returns the summary and the digest file of a complete scan.
func (r *scannedReplica) digests(t testing.TB, job ScanJob) (Summary, []byte) {
	t.Helper()
	s, err := r.scan(t.Context(), job)
	must(t, err)
	file, err := r.fs.ReadFile(testFile)
	must(t, err)
	return s, file
}

// compareFiles compares digest files of the members a, b, c and so on.
func compareFiles(files ...[]byte) ([]Difference, error) {
	var members []ScannedMember
	for i, f := range files {
		members = append(members, ScannedMember{Name: string(rune('a' + i)), Digests: bytes.NewReader(f)})
	}
	diffs, err := compare(context.Background(), members)
	return slices.Collect(diffs), err
}

// difference returns a Difference. Each letter is a member.
func difference(off, length int64, odd, good, unreadable string) Difference {
	names := func(s string) []string { return append([]string(nil), strings.Split(s, "")...) }
	return Difference{Range: extent.Range{Off: off, Len: length}, Odd: names(odd), Good: names(good), Unreadable: names(unreadable)}
}

func TestScanAndCompare(t *testing.T) {
	const last = testSize - testSize%digestChunk
	for _, c := range []struct {
		name    string
		members int
		only    []extent.Range
		change  func(r []*scannedReplica)
		want    []Difference
	}{
		{"equal", 3, nil, func([]*scannedReplica) {}, nil},
		{"written zeroes equal a hole", 2, nil, func(r []*scannedReplica) { r[0].page(1<<20 + 5*digestChunk) }, nil},
		{"one bit on each member", 3, nil, func(r []*scannedReplica) {
			r[0].flip(0)
			r[1].flip(1<<20 + digestChunk + 3*page)
			r[2].flip(testSize - 1)
		},
			[]Difference{difference(0, digestChunk, "a", "bc", ""), difference(1<<20+digestChunk, digestChunk, "b", "ac", ""), difference(last, testSize-last, "c", "ab", "")}},
		{"neighbours", 3, nil, func(r []*scannedReplica) {
			r[1].flip(digestChunk - 1)
			r[1].flip(digestChunk)
			r[2].flip(2 * digestChunk)
		},
			[]Difference{difference(0, 2*digestChunk, "b", "ac", ""), difference(2*digestChunk, digestChunk, "c", "ab", "")}},
		{"data lost to a hole", 3, nil, func(r []*scannedReplica) { delete(r[0].pages, last); delete(r[0].pages, last+page) },
			[]Difference{difference(last, testSize-last, "a", "bc", "")}},
		{"two members", 2, nil, func(r []*scannedReplica) { r[1].flip(5) }, []Difference{difference(0, digestChunk, "ab", "", "")}},
		{"all differ", 3, nil, func(r []*scannedReplica) { r[0].flip(1); r[1].flip(2) }, []Difference{difference(0, digestChunk, "abc", "", "")}},
		{"two against two", 4, nil, func(r []*scannedReplica) { r[0].flip(1); r[1].flip(1) }, []Difference{difference(0, digestChunk, "abcd", "", "")}},
		{"unreadable", 2, nil, func(r []*scannedReplica) { r[0].bad = []int64{3*digestChunk + 512, testSize - 1} },
			[]Difference{difference(3*digestChunk, digestChunk, "a", "b", "a"), difference(last, testSize-last, "a", "b", "a")}},
		{"unreadable on all", 2, nil, func(r []*scannedReplica) { r[0].bad, r[1].bad = []int64{0}, []int64{0} }, []Difference{difference(0, digestChunk, "ab", "", "ab")}},
		{"unreadable and different", 3, nil, func(r []*scannedReplica) { r[0].bad = []int64{0}; r[1].flip(0) }, []Difference{difference(0, digestChunk, "abc", "", "a")}},
		{"only some ranges", 3, []extent.Range{{Off: testSize - 1, Len: 1 << 62}, {Off: 2*digestChunk + 1, Len: 1}, {Off: 2 * digestChunk, Len: 5}, {Off: testSize, Len: 9}},
			func(r []*scannedReplica) {
				r[0].flip(0)
				r[0].flip(3*digestChunk - 1)
				r[0].flip(3 * digestChunk)
				r[1].flip(last)
			},
			[]Difference{difference(2*digestChunk, digestChunk, "a", "bc", ""), difference(last, testSize-last, "b", "ac", "")}},
	} {
		t.Run(c.name, func(t *testing.T) {
			replicas := make([]*scannedReplica, c.members)
			for i := range replicas {
				replicas[i] = newReplica()
			}
			c.change(replicas)
			var files [][]byte
			digests := map[string]bool{}
			for _, r := range replicas {
				s, file := r.digests(t, ScanJob{Only: c.only})
				if stored, ok := readSummary(r.fs, testFile, testToken); !ok || stored != s || s.At != testAt || s.Size != testSize || (s.Unreadable > 0) != (r.bad != nil) {
					t.Errorf("summary %+v, stored %+v, %v", s, stored, ok)
				}
				files, digests[s.Digest] = append(files, file), true
			}
			if got, err := compareFiles(files...); err != nil || !reflect.DeepEqual(got, c.want) {
				t.Errorf("got %+v, %v\nwant %+v", got, err, c.want)
			}
			if (len(digests) == 1) != (c.want == nil) {
				t.Errorf("%d different summaries with the differences %+v", len(digests), c.want)
			}
		})
	}
}

// A huge device has large chunks, and its holes cost neither reads nor space in the file.
// A removed volume does not count, also where it shares a chunk with another one. The bytes beside it do.
func TestHolesAreNoDifference(t *testing.T) {
	hole := extent.Range{Off: digestChunk + 512, Len: 4 * digestChunk}
	job := ScanJob{Holes: []extent.Range{hole}}
	_, sound := newReplica().digests(t, job)
	for off, counts := range map[int64]bool{hole.Off - 1: true, hole.Off: false, 3 * digestChunk: false, hole.End() - 1: false, hole.End(): true} {
		r := newReplica()
		r.flip(off)
		_, file := r.digests(t, job)
		if diffs, err := compareFiles(sound, file); err != nil || len(diffs) > 0 != counts {
			t.Errorf("a flipped bit at %d: %v, %v", off, diffs, err)
		}
	}
	_, whole := newReplica().digests(t, ScanJob{})
	if _, err := compareFiles(sound, whole); !errors.Is(err, errIncomparable) {
		t.Errorf("scans with different holes: %v", err)
	}
}

func TestHugeSparseDevice(t *testing.T) {
	const size, far = 20 << 40, 17<<40 + 5
	var files [2][]byte
	for i := range files {
		r := &scannedReplica{fs: crashfs.New(1), at: testAt, size: size, pages: map[int64][]byte{}}
		r.flip(far + int64(i))
		if _, files[i] = r.digests(t, ScanJob{}); r.read != maxChunk || len(files[i]) > 1024 {
			t.Errorf("%d bytes read, file of %d bytes", r.read, len(files[i]))
		}
	}
	if got, err := compareFiles(files[:]...); err != nil || !reflect.DeepEqual(got, []Difference{difference(17<<40, maxChunk, "ab", "", "")}) {
		t.Errorf("got %+v, %v", got, err)
	}
}

// slowly makes a scan take several sync intervals.
var slowly = ScanJob{Rate: func() int64 { return 400 << 10 }}

// After a kill or a power cut before any file operation, a scan ends with the same summary, and reads nothing that it has
// released.
func TestResumeAfterCrash(t *testing.T) {
	seed := testutil.Seed(t)
	synctest.Test(t, func(t *testing.T) {
		first, random := newReplica(), rand.New(rand.NewPCG(seed, 1))
		var crashed []*scannedReplica
		first.fs.OnOp(func(c *crashfs.Cut) {
			first.mu.Lock()
			defer first.mu.Unlock()
			states := []*crashfs.FS{c.KillState()}
			for _, p := range crashfs.Policies {
				states = append(states, c.Crash(p, random))
			}
			for _, fs := range states {
				crashed = append(crashed, &scannedReplica{fs: fs, at: testAt, size: testSize, pages: first.pages, released: first.released})
			}
		})
		want, wantFile := first.digests(t, slowly)
		inTheMiddle := 0
		for _, r := range crashed {
			if 0 < r.released && r.released < testSize {
				inTheMiddle++
			}
			got, file := r.digests(t, ScanJob{})
			if list, err := compareFiles(file, wantFile); got != want || list != nil || err != nil {
				t.Fatalf("summary %+v, want %+v; differences %+v, %v", got, want, list, err)
			}
		}
		if inTheMiddle == 0 || first.released != testSize {
			t.Errorf("%d crashes after a release in the middle; released %d of %d bytes in the end", inTheMiddle, first.released, testSize)
		}
	})
}

// A failed sync releases nothing, and the next scan does not rely on what it has lost.
func TestResumeAfterFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplica()
		r.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Count: 1, Err: syscall.EIO})
		if _, err := r.scan(t.Context(), slowly); !errors.Is(err, syscall.EIO) || r.released > 0 {
			t.Fatalf("error %v, released %d bytes", err, r.released)
		}
		want, _ := r.digests(t, ScanJob{})
		r.fs = r.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1)))
		if got, _ := r.digests(t, ScanJob{}); got != want {
			t.Errorf("summary %+v after a power cut, want %+v", got, want)
		}
	})
}

// A cancelled scan keeps its progress. Its file is not served, and a scan with another token replaces it.
func TestCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, job := newReplica(), ScanJob{Rate: func() int64 { return 1 << 20 }}
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		if _, err := r.scan(ctx, job); !errors.Is(err, context.DeadlineExceeded) || r.released != 2<<20 {
			t.Fatalf("error %v, released %d bytes", err, r.released)
		}
		if _, err := readAt(r.fs, testFile, testToken, nil, 0); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("ReadAt of an incomplete file: %v", err)
		}
		r.released = 0
		got, file := r.digests(t, ScanJob{Token: "other"})
		if want, _ := newReplica().digests(t, ScanJob{Token: "other"}); got != want {
			t.Errorf("summary %+v, want %+v", got, want)
		}
		p := make([]byte, 10)
		if length, err := readAt(r.fs, testFile, "other", p, 5); err != nil || length != int64(len(file)) || !bytes.Equal(p, file[5:15]) {
			t.Errorf("ReadAt: %q of %d bytes, %v", p, length, err)
		}
		if _, ok := readSummary(r.fs, testFile, testToken); ok {
			t.Error("the summary has the old token")
		}
	})
}

// A scan keeps its rate, notices a new one, and without one has several reads in flight.
func TestRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		took := func(delay time.Duration, rate func(elapsed time.Duration) int64) time.Duration {
			r, begin, done := newReplica(), time.Now(), int64(0)
			r.delay = delay
			r.digests(t, ScanJob{Rate: func() int64 { return rate(time.Since(begin)) }, Progress: func(now int64) { done = now }})
			if done != testSize {
				t.Errorf("progress ends at %d", done)
			}
			return time.Since(begin).Round(100 * time.Millisecond)
		}
		if got := took(0, func(time.Duration) int64 { return 512 << 10 }); got != 4*time.Second {
			t.Errorf("2 MiB of data at 512 KiB/s took %v", got)
		}
		if got := took(0, func(elapsed time.Duration) int64 { return 1 + int64(elapsed/time.Minute)<<40 }); got != time.Minute {
			t.Errorf("a rate that rises after a minute took %v", got)
		}
		if got := took(time.Second, func(time.Duration) int64 { return 0 }); got != time.Second {
			t.Errorf("three reads of a second took %v", got)
		}
	})
}

// Files that are damaged, or belong to different scans, give an error and never a difference.
func TestCompareRefuses(t *testing.T) {
	_, good := newReplica().digests(t, ScanJob{})
	for i := range len(good) - trailerSize {
		flipped := bytes.Clone(good)
		flipped[i] ^= 1 << (i % 8)
		for _, bad := range [][]byte{flipped, good[:i]} {
			if list, err := compareFiles(good, bad); !errors.Is(err, errDamaged) {
				t.Fatalf("file of %d bytes, damaged at %d: %+v, %v", len(bad), i, list, err)
			}
		}
	}
	for name, change := range map[string]func(*scannedReplica, *ScanJob){
		"position": func(r *scannedReplica, _ *ScanJob) { r.at.Offset++ },
		"size":     func(r *scannedReplica, _ *ScanJob) { r.size += digestChunk },
		"token":    func(_ *scannedReplica, j *ScanJob) { j.Token = "other" },
		"ranges":   func(_ *scannedReplica, j *ScanJob) { j.Only = []extent.Range{{Off: 0, Len: 1}} },
	} {
		r, job := newReplica(), ScanJob{}
		change(r, &job)
		_, other := r.digests(t, job)
		if list, err := compareFiles(good, other); !errors.Is(err, errIncomparable) {
			t.Errorf("another %s: %+v, %v", name, list, err)
		}
	}
}

// Each of many differences keeps its exact range and its own majority.
func TestManyDifferences(t *testing.T) {
	const chunks = 50_000
	random := rand.New(rand.NewPCG(testutil.Seed(t), 1))
	odd, files := map[int64]string{}, make([][]byte, 3)
	for off := int64(0); off < chunks*digestChunk; off += digestChunk {
		if random.IntN(2) == 0 {
			odd[off] = string("aaaaaaab"[random.IntN(8)])
		}
	}
	for i := range files {
		fsys := crashfs.New(1)
		w, err := openWriter(fsys, testFile, header{size: chunks * digestChunk, chunk: digestChunk})
		must(t, err)
		for off := int64(0); off < chunks*digestChunk; off += digestChunk {
			e := entry{off: off, sum: sum{1}}
			if odd[off] == string(rune('a'+i)) {
				e.sum[1] = 1
			}
			must(t, w.add([]entry{e}, off+digestChunk))
		}
		must(t, w.sync())
		files[i], err = fsys.ReadFile(testFile)
		must(t, err)
	}
	list, err := compareFiles(files...)
	must(t, err)
	for _, d := range list {
		for off := d.Off; off < d.End(); off += digestChunk {
			if !slices.Equal(d.Odd, []string{odd[off]}) || len(d.Good) != 2 {
				t.Fatalf("%q differs at %d: %+v", odd[off], off, d)
			}
			delete(odd, off)
		}
	}
	if len(odd) > 0 {
		t.Errorf("%d chunks are not reported", len(odd))
	}
}

// The most differences that 10 TiB can have take 8 MiB.
func TestMemoryOfDifferences(t *testing.T) {
	l := differenceList{header: header{size: 10 << 40, chunk: scrubsums.ChunkSize(10 << 40)}}
	kinds := []Difference{difference(0, l.chunk, "a", "bc", ""), difference(0, l.chunk, "b", "ac", "")}
	for i := range l.size / l.chunk {
		d := kinds[i%2]
		d.Off = i * l.chunk
		l.add(d)
	}
	if len(l.packed) > 8<<20 || len(l.kinds) != 2 {
		t.Errorf("%d bytes, and %d lists of members", len(l.packed), len(l.kinds))
	}
}

// Members of different versions compare their files, so version 1 stays as it is.
func TestGoldenFile(t *testing.T) {
	var file []byte
	synctest.Test(t, func(t *testing.T) { _, file = newReplica().digests(t, ScanJob{}) }) // without a sync in the middle
	const path = "testdata/version1.digests"
	if want, err := os.ReadFile(path); err != nil || !bytes.Equal(file, want) {
		t.Errorf("the file differs from %s: %v", path, err)
	}
}

func FuzzCompare(f *testing.F) {
	_, good := newReplica().digests(f, ScanJob{})
	f.Add(good)
	f.Fuzz(func(t *testing.T, file []byte) {
		list, _ := compareFiles(file, good)
		for _, d := range list {
			if d.Off < 0 || d.Len <= 0 || d.End() > testSize {
				t.Errorf("difference %+v", d)
			}
		}
	})
}

// compareMutants: the tests detect each of these mistakes.
var compareMutants = mutants.Group{
	Run: "^Test(ScanAndCompare|Holes|HugeSparse|ResumeAfter|ManyDifferences|ScanGives|DigestsRepeat|Attribute|Outnumbered)",
	Mutants: []mutants.Mutant{
		{Name: "release before the sync",
			In: "scrub.digestScanner.sync", Old: "\tif err := s.out.sync(); err != nil {", New: "\ts.src.Release(s.out.scanned)\nOLD"},
		{Name: "hole rounded up",
			In: "scrub.digestScanner.findData", Old: "zero && s.roundDown(off+n) > off {\n\t\treturn min(s.roundDown(",
			New: "zero {\n\t\treturn min(s.roundUp("},
		{Name: "distant ranges joined", In: "scrub.differenceList.add", Old: "l.open.End() == d.Off && ", New: ""},
		{Name: "half is a majority", In: "scrub.majority", Old: "2*votes[b.content] > total", New: "2*votes[b.content] >= total"},
		{Name: "a new copy has a vote",
			In: "scrub.attribute", Old: "majority(ballots, voterOf)", New: "majority(ballots, itself)"},
	},
}

// readSummary returns the summary of a digest file, if that is complete and has this token.
func readSummary(fsys vfs.FS, file, token string) (Summary, bool) {
	f, err := openComplete(fsys, file, token)
	if err != nil {
		return Summary{}, false
	}
	defer f.Close()
	return summarize(f.header, f.trailer), true
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, compareMutants)
}
