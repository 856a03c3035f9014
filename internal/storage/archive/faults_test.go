package archive

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
	"mars/internal/testkit/testutil"
)

// withEachFault runs a test while each of some files is missing, empty, cut or has wrong data. The short tier takes
// every third file.
func withEachFault(t *testing.T, files []string, test func(file, fault string)) {
	for i := 0; i < len(files); i += testutil.ByTier(3, 1, 1) {
		file := files[i]
		sound, err := os.ReadFile(file)
		must(t, err)
		flipped := bytes.Clone(sound)
		flipped[len(flipped)-1]++
		for fault, content := range map[string][]byte{"missing": nil, "empty": nil, "flipped": flipped, "cut": sound[:len(sound)-1]} {
			must(t, os.WriteFile(file, content, 0o600))
			if fault == "missing" {
				must(t, os.Remove(file))
			}
			test(file, fault)
		}
		must(t, os.WriteFile(file, sound, 0o600))
	}
}

// A salvage is exact outside of the ranges that it lists, and these are no more than the lost part.
func TestSalvage(t *testing.T) {
	for _, logs := range []int{0, 2} {
		w := newAuthor(t, testutil.Seed(t), 4*frameSize)
		w.image(Backup, pointInTime{})
		for range logs {
			w.log(time.Hour)
		}
		withEachFault(t, w.files("*"), func(file, fault string) {
			if fault != "flipped" && fault != "cut" && strings.Contains(file, "/"+w.tip.State+".log.") { // the archive ends earlier then
				return
			}
			p, err := w.open().Search(t.Context(), Query{Damaged: true})
			must(t, err)
			disk := memoryDisk(bytes.Repeat([]byte{1}, len(w.tip.data)))
			missing, err := p.Salvage(t.Context(), map[string]Disk{"": disk}, false, noProgress)
			must(t, err)
			for r, listed := range missing.Split(extent.Range{Len: int64(len(disk))}) {
				if !listed && !bytes.Equal(disk[r.Off:r.End()], w.tip.data[r.Off:r.End()]) {
					t.Errorf("%s is %s: %v is wrong, and not listed", file, fault, r)
				}
			}
			limit := int64(2*frameSize + logs*blockSize)
			if fault == "flipped" || fault == "cut" {
				limit = frameSize
			}
			if n := missing.Bytes(); !strings.Contains(file, ".log.") && (n == 0 || n > limit) {
				t.Errorf("%s is %s: the salvage lacks %v", file, fault, missing)
			}
		})
	}
}

func TestRestoreTakesSoundSource(t *testing.T) {
	a, b := newAuthor(t, 1, 8*blockSize), newAuthor(t, 1, 8*blockSize)
	a.days(1)
	restoresAll := func(file, fault string) {
		for _, m := range []timeline.PointInTime{{At: a.pointsInTime[4].At}, {Time: a.pointsInTime[4].Time}} {
			if err := restore(t, a.open(), m, a.pointsInTime[4].data); err != nil {
				t.Errorf("%s is %s: %v", file, fault, err)
			}
		}
	}
	withEachFault(t, a.files("*.step.*"), restoresAll) // the logs lead past it
	b.root, b.chain = a.root, NewChainName("b", b.key)
	b.days(1)
	withEachFault(t, a.files("*"), restoresAll)

	a.note(Facts{Resource: 1})
	for want, facts := range map[string]Facts{"a": {Differed: b.now, Resource: 1}, "b": {Differed: b.now, Resource: 2}} {
		b.note(facts)
		if p, err := a.open().Find(t.Context(), timeline.PointInTime{}, ""); err != nil || p.Chain.Host != want {
			t.Errorf("with %+v on b, the source is not %s: %v", facts, want, err)
		}
	}
	a.note(Facts{Differed: a.now})
	if a.open().Doubt(t.Context()) == "" {
		t.Error("each source is doubted, and the check does not say so")
	}
}

// After a check, each recovery point of an intact span can be restored. A check of the headers keeps the findings in
// the data.
func TestCheckIsRemembered(t *testing.T) {
	w := newAuthor(t, testutil.Seed(t), 8*blockSize)
	w.days(1)
	w.note(Facts{})
	check := func(read bool) []Span {
		a := w.open()
		_, err := a.Check(t.Context(), read, noProgress, func(error) {})
		must(t, err)
		must(t, a.StoreFaults(t.Context(), w.now))
		spans, err := w.open().SoundSpans(t.Context())
		must(t, err)
		return spans
	}
	withEachFault(t, w.files("*"), func(file, fault string) {
		check(true)
		spans, a := check(false), w.open()
		for _, m := range w.pointsInTime {
			if slices.ContainsFunc(spans, func(s Span) bool { return !m.Time.Before(s.From.Time) && !m.Time.After(s.To.Time) }) {
				if err := restore(t, a, timeline.PointInTime{Time: m.Time}, m.data); err != nil {
					t.Errorf("%s is %s: %v", file, fault, err)
				}
			}
		}
	})
	if spans := check(false); len(spans) != 1 || spans[0].To.At != w.tip.At {
		t.Errorf("with all objects back: %v", spans)
	}
}

func TestWarningsAboutTime(t *testing.T) {
	w := newAuthor(t, 1, 4*blockSize)
	w.note(Facts{})
	w.tip.State = w.id()
	first := w.image(Backup, pointInTime{})
	later := func(kind Kind) {
		w.now = w.now.Add(2 * time.Hour)
		w.tip.State, w.tip.Time, w.tip.At.Offset = w.id(), w.now, w.tip.At.Offset+100
		w.image(kind, pointInTime{})
	}
	later(Day)
	later(Day)
	w.log(3 * time.Hour)
	want := func(after time.Duration, text string) {
		t.Helper()
		said := ""
		q := Query{PointInTime: timeline.PointInTime{Time: first.Time.Add(after)}, Earlier: true, Warn: func(s string) { said += s }}
		if p, err := w.open().Search(t.Context(), q); err != nil {
			said = err.Error()
		} else if p.EndsEarly() {
			said += "it ends early"
		}
		if !strings.Contains(said, text) || (text == "" && said != "") {
			t.Errorf("after %v: %q, want %q", after, said, text)
		}
	}
	want(time.Hour, "the last one before it")
	want(3*time.Hour, "does not have")
	want(5*time.Hour, "")
	want(9*time.Hour, "it ends early")
	must(t, os.Chtimes(w.files("*.log.*")[0], time.Time{}, first.Time.Add(4*time.Hour)))
	want(5*time.Hour, "a clock was wrong")
}
