package timeline

import (
	"errors"
	"math/bits"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var begin = time.Date(2026, 12, 24, 10, 0, 0, 0, time.UTC)

// sample is a timeline, and its states in order. Equal states have the same index.
type sample struct {
	Timeline
	states []Place
	index  map[logrecord.Position]int
}

// newSample returns a timeline with a daily base snapshot, and then one base snapshot for each gap of the list. Each
// point has two logs with so many writes, one a second. A gap takes an hour.
func newSample(t *testing.T, writes int, holes ...Hole) *sample {
	dir, rng, now := t.TempDir(), rand.New(rand.NewPCG(testutil.Seed(t), 1)), begin
	chain, err := logfile.OpenChain(vfs.OS, dir)
	must(t, err)
	defer chain.Close()
	s := &sample{Timeline: Timeline{Files: Files{vfs.OS, dir}}, index: map[logrecord.Position]int{}}
	add := func(at logrecord.Position) {
		s.index[at], s.states = len(s.states), append(s.states, Place{At: at, Time: now})
	}
	seq, hole := 1, HoleDaily
	s.Points = []Point{{ID: 1, At: logrecord.Position{Log: logrecord.Name{Seq: 1, Host: "a"}}, Time: now, Hole: hole}}
	add(s.Points[0].At)
	for _, next := range holes {
		p := Point{ID: uint64(seq + 1), At: logrecord.Position{Log: logrecord.Name{Seq: seq + 1, Host: "a"}}, Hole: next}
		if hole != "" {
			now = now.Add(time.Hour + time.Millisecond)
			add(p.At)
		}
		p.Time, hole = now, next
		for range 2 {
			seq++
			name := logrecord.Name{Seq: seq, Host: "a"}
			s.index[logrecord.Position{Log: name}] = len(s.states) - 1
			w, err := chain.Create(name, logfile.WriterOptions{Now: func() time.Time { return now }})
			must(t, err)
			for range writes {
				now = now.Add(time.Second)
				end, err := w.Append([]logrecord.Entry{{Code: logrecord.CodeWrite, Data: make([]byte, 512*(1+rng.IntN(8)))}})
				must(t, err)
				add(logrecord.Position{Log: name, Offset: end})
			}
			log, err := os.Open(filepath.Join(dir, name.String()))
			must(t, err)
			f, err := s.Files.Create(Segment{ID: uint64(seq), Log: name})
			must(t, err)
			must(t, errors.Join(f.Append(log, w.End(), make([]byte, 1000)), f.Close(), log.Close(), w.Close()))
			p.Log = append(p.Log, f.Segment)
		}
		s.Points = append(s.Points, p)
	}
	return s
}

func (s *sample) bisect(t *testing.T, test func(state int) Verdict) (b Boundary, runs int, err error) {
	b, err = s.Bisect(t.Context(), s.Points[0].Start(), s.Points[len(s.Points)-1].End(), func(at Place, _ int) (Verdict, error) {
		state, ok := s.index[at.At]
		runs++
		if !ok {
			t.Fatalf("%v is no position of the timeline", at.At)
		}
		return test(state), nil
	})
	return b, runs, err
}

func goodUpTo(last int) func(int) Verdict {
	return func(state int) Verdict {
		if state <= last {
			return Good
		}
		return Bad
	}
}

func TestFind(t *testing.T) {
	s := newSample(t, 5, "", HoleFullSync, "")
	for i, want := range s.states {
		for _, m := range []PointInTime{{At: want.At}, {Time: want.Time}, {Time: want.Time.Truncate(time.Second).Add(time.Second / 2)}} {
			endsRange := i == 0 || i == 21
			got, err := s.Find(t.Context(), m)
			if endsRange && m.Time.After(want.Time) {
				if !errors.Is(err, ErrOutside) || !strings.Contains(err.Error(), "has a gap from") {
					t.Errorf("%v lies in a gap: %v, %v", m, got.At, err)
				}
			} else if err != nil || s.index[got.At] != i || !got.Time.Equal(want.Time) {
				t.Errorf("%v gives %v of %v, %v; want %v", m, got.At, got.Time, err, want)
			}
		}
	}
	inside := s.states[3].At
	inside.Offset -= 8
	for want, m := range map[string]PointInTime{
		"which reaches from 2026-12-24":  {Time: begin.Add(-time.Minute)},
		"which reaches from log-":        {At: logrecord.Position{Log: logrecord.Name{Seq: 2, Host: "b"}}},
		"lies inside a write":            {At: inside},
		"no restore point has this name": {RestorePoint: "x"},
	} {
		if _, err := s.Find(t.Context(), m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", m, err, want)
		}
	}
	if got, err := s.Find(t.Context(), PointInTime{Time: s.states[1].Time.Truncate(time.Second)}); err != nil || got.At != s.states[1].At {
		t.Errorf("the start of a range as a listing shows it gives %v, %v", got.At, err)
	}
}

// Each boundary is found, in about as many runs as the number of writes has bits.
func TestBisect(t *testing.T) {
	s := newSample(t, 20, "", HoleFullSync, "")
	for last := range len(s.states) - 1 {
		b, runs, err := s.bisect(t, goodUpTo(last))
		if err != nil || s.index[b.Good.At] != last || s.index[b.Bad.At] != last+1 || (b.Hole != "") == (b.Write.Len > 0) {
			t.Fatalf("good up to %v: %+v, %v", s.states[last].At, b, err)
		}
		if limit := bits.Len(uint(len(s.states))) + 5; runs > limit {
			t.Errorf("good up to %v: %d runs, want at most %d", s.states[last].At, runs, limit)
		}
	}
	if _, _, err := s.bisect(t, goodUpTo(len(s.states))); err != ErrEndsGood {
		t.Errorf("always good: %v", err)
	}
	if _, runs, err := s.bisect(t, goodUpTo(-1)); err != ErrNeverGood || runs > 12 {
		t.Errorf("never good: %v after %d runs", err, runs)
	}
}

func TestBisectSkips(t *testing.T) {
	s := newSample(t, 50, "")
	for _, c := range []struct {
		name      string
		bad, skip func(int) bool
		want      [3]int // good, bad, skipped
	}{
		{"a file that did not exist at first", func(i int) bool { return i < 70 || i > 90 }, func(int) bool { return false }, [3]int{90, 91, 0}},
		{"skips elsewhere", func(i int) bool { return i > 90 }, func(i int) bool { return i > 20 && i < 80 }, [3]int{90, 91, 0}},
		{"skips at the boundary", func(i int) bool { return i > 90 }, func(i int) bool { return i >= 89 && i <= 92 }, [3]int{88, 93, 4}},
	} {
		b, _, err := s.bisect(t, func(i int) Verdict {
			switch {
			case c.skip(i):
				return Skip
			case c.bad(i):
				return Bad
			}
			return Good
		})
		if got := [3]int{s.index[b.Good.At], s.index[b.Bad.At], b.Skipped}; err != nil || got != c.want {
			t.Errorf("%s: %v, %v; want %v", c.name, got, err, c.want)
		}
	}
}

func TestBuckets(t *testing.T) {
	s := newSample(t, 30, HoleFullSync, "")
	list := s.Buckets(61, s.Points[1].Time.Add(61*time.Minute+time.Second)) // a minute of writes, and then the gap
	var sum int64
	for _, b := range list {
		sum += b.Written
	}
	inHole := slices.ContainsFunc(list[1:60], func(b Bucket) bool { return b.Kept || b.Written > 0 })
	if inHole || list[0].Written != s.Points[1].Length() || sum != s.Points[1].Length()+s.Points[2].Length() || !list[60].Kept {
		t.Errorf("%d bytes in %+v", sum, list)
	}
}

// No change of a byte of a retained log passes.
func TestDamagedSegment(t *testing.T) {
	s := newSample(t, 1, "")
	p := s.Points[1]
	path := s.Files.Path(p.Log[0])
	sound, err := os.ReadFile(path)
	must(t, err)
	for at := range sound {
		if (at >= len(encodeHeader(header{})) && at < headerSpace) || (at > headerSpace+100 && at < len(sound)-100 && at%97 != 0) {
			continue
		}
		damaged := slices.Clone(sound)
		damaged[at] ^= 1
		must(t, os.WriteFile(path, damaged, 0o600))
		if _, err := s.Find(t.Context(), PointInTime{At: p.End().At}); !errors.As(err, new(*DamageError)) {
			t.Fatalf("byte %d: %v", at, err)
		}
	}
}
