package lineage

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"mars/internal/format/logrecord"
	"mars/internal/testkit/crashfs"
	"mars/logfile"
)

// replica is a directory of logs with the file of a Tracker.
type replica struct {
	t     *testing.T
	fs    *crashfs.FS
	chain *logfile.Chain
	store Store
}

func newReplica(t *testing.T) *replica {
	r := &replica{t: t, fs: crashfs.New(1)}
	r.must(r.fs.MkdirAll("/r"))
	var err error
	r.chain, err = logfile.OpenChain(r.fs, "/r")
	r.must(err)
	r.store = Store{FS: r.fs, Path: "/r/local/lineage", Start: "1.0"}
	return r
}

func (r *replica) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// put replaces a log by one with a write. Without an identity it has no lineage.
func (r *replica) put(log logrecord.Name, rec Record) {
	r.t.Helper()
	r.must(r.chain.Remove(log))
	var opt logfile.WriterOptions
	if rec.ID != 0 {
		opt.Lineage = func() []byte { return []byte(rec.String()) }
	}
	w, err := r.chain.Create(log, opt)
	r.must(err)
	_, err = w.Append([]logrecord.Entry{{Code: logrecord.CodeWrite, Data: []byte("x")}})
	r.must(errors.Join(err, w.Close()))
}

func wantRefusal(t *testing.T, err error, cause string) {
	t.Helper()
	var refused *RefusedError
	if (cause == "" && err != nil) || (cause != "" && (!errors.As(err, &refused) || !strings.Contains(err.Error(), cause))) {
		t.Errorf("got %v, want a refusal with %q", err, cause)
	}
}

// The disk has log 1 of a, with the identity 1, up to 100. It may have entered the empty log 2 of b since.
func TestContinue(t *testing.T) {
	end, empty := LogPoint{at(1, "a", 100), 1}, LogPoint{at(2, "b", 0), 0}
	for _, c := range []struct {
		name    string
		from    LogPoint
		next    Record
		refusal string
	}{
		{"exactly", end, Record{ID: 9, Prev: end}, ""},
		{"no record", end, Record{}, ""},
		{"the writer does not know the identity", end, Record{ID: 9, Prev: LogPoint{end.Position, 0}}, ""},
		{"an earlier offset", end, Record{ID: 9, Prev: LogPoint{at(1, "a", 60), 1}}, "continues log-000000001-a at 60, but the disk has log-000000001-a up to 100"},
		{"a later offset", end, Record{ID: 9, Prev: LogPoint{at(1, "a", 160), 1}}, "at 160"},
		{"another writer", end, Record{ID: 9, Prev: LogPoint{at(1, "c", 100), 1}}, "continues log-000000001-c"},
		{"another log of the name", end, Record{ID: 9, Prev: LogPoint{end.Position, 2}}, "another log of that name"},
		{"a gap", end, Record{ID: 9, Prev: end, Gap: true}, "continues no log"},
		{"the first log of another resource", end, Record{ID: 9}, "continues no log"},

		{"through an empty log", empty, Record{ID: 9, Prev: empty, Data: end}, ""},
		{"... whose predecessor the writer does not know", empty, Record{ID: 9, Prev: empty}, ""},
		{"... or through another empty log", empty, Record{ID: 9, Prev: LogPoint{at(2, "c", 0), 0}, Data: end}, ""},
		{"... which is unknown, too", empty, Record{ID: 9, Prev: LogPoint{at(2, "c", 0), 0}}, "continues log-000000002-c"},
		{"the empty log forked earlier", empty, Record{ID: 9, Prev: empty, Data: LogPoint{at(1, "a", 60), 1}}, "at 60"},
		{"the empty log follows a gap", empty, Record{ID: 9, Prev: empty, Data: empty}, "continues log-000000002-b at 0"},
		{"the log was not empty", empty, Record{ID: 9, Prev: LogPoint{at(2, "b", 50), 5}}, "at 50"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newReplica(t)
			r.put(end.Log, Record{ID: 1})
			tracker := Open(r.store, r.chain, end.Log, true)
			r.must(tracker.Continue(end.Position, empty.Log))
			next := name(3, "c")
			r.put(next, c.next)
			wantRefusal(t, tracker.Continue(c.from.Position, next), c.refusal)
			if _, entered := tracker.Record(next); entered != (c.refusal == "") {
				t.Errorf("entered: %v", entered)
			}
		})
	}
}

// What the Tracker has saved holds after a restart, even if the logs were replaced meanwhile.
func TestRestart(t *testing.T) {
	one, two := name(1, "a"), name(2, "a")
	saved := func() *replica {
		r := newReplica(t)
		r.put(one, Record{ID: 1})
		tracker := Open(r.store, r.chain, one, true)
		r.must(tracker.Continue(at(1, "a", 100), two))
		r.must(tracker.Save(one))
		r.put(one, Record{ID: 7})
		r.put(two, Record{ID: 8, Prev: LogPoint{at(1, "a", 100), 7}})
		return r
	}
	r := saved()
	wantRefusal(t, Open(r.store, r.chain, one, true).Resume(one), "the disk has writes of another log of this name")
	wantRefusal(t, Open(r.store, r.chain, two, false).Resume(two), "another log of that name")
	r.put(one, Record{})
	wantRefusal(t, Open(r.store, r.chain, one, true).Resume(one), "the disk has writes of another log of this name")

	r = saved()
	r.store.Start = "2.0" // invalidate
	wantRefusal(t, Open(r.store, r.chain, one, true).Resume(one), "")
	wantRefusal(t, Open(r.store, r.chain, two, false).Resume(two), "")
}

// An older release can write a log that this one has begun and left empty.
func TestUnwrittenIdentityIsNotStored(t *testing.T) {
	r, two := newReplica(t), name(2, "a")
	tracker := Open(r.store, r.chain, name(1, "a"), false)
	tracker.Begin(at(1, "a", 100), two)
	r.must(tracker.Save(two))
	r.put(two, Record{})
	wantRefusal(t, Open(r.store, r.chain, two, true).Resume(two), "")

	if tracker.Payload(two) == nil {
		t.Fatal("the log gets no record")
	}
	r.must(tracker.Save(two))
	wantRefusal(t, Open(r.store, r.chain, two, true).Resume(two), "another log of this name")
}

func TestFailedSave(t *testing.T) {
	r, one, two := newReplica(t), name(1, "a"), name(2, "a")
	r.put(one, Record{ID: 1})
	tracker := Open(r.store, r.chain, one, true)
	tracker.Enter(at(1, "a", 100), two)
	r.must(tracker.Save(one))
	tracker.Enter(at(1, "a", 200), two)
	repair := r.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Prob: 1, Err: syscall.ENOSPC})
	if err := tracker.Save(one); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want ENOSPC", err)
	}
	if old, known := r.store.load(two); known {
		t.Errorf("the outdated %v is still stored", old)
	}
	repair()
	r.must(tracker.Save(one))
	if got, _ := r.store.load(two); got.Prev.Offset != 200 {
		t.Errorf("stored after the repair: %v", got)
	}
}

// A log has the writer of its predecessor, unless it begins during SetWriter. Its record and the store keep that.
func TestWriter(t *testing.T) {
	r := newReplica(t)
	r.put(name(1, "a"), Record{ID: 1, writer: 5})
	tracker := Open(r.store, r.chain, name(1, "a"), true)
	begin := func(seq int, want ID) {
		t.Helper()
		log := name(seq, "a")
		tracker.Begin(at(seq-1, "a", 100), log)
		text := string(tracker.Payload(log))
		written, err := parseRecord(log, text)
		r.must(errors.Join(err, tracker.Save(log)))
		stored, _ := Open(r.store, r.chain, log, true).Record(log)
		if written.writer != want || stored.writer != want || strings.Contains(text, "writer=") != (want != 0) {
			t.Errorf("%s has %q, stored as %q; want the writer %v", log, text, stored, want)
		}
	}
	done := SetWriter(tracker, name(3, "a"), 7)
	begin(2, 5)
	begin(3, 7)
	done()
	SetWriter(tracker, name(4, "a"), 9)()
	begin(4, 7)
	defer SetWriter(tracker, name(5, "a"), 0)()
	begin(5, 0)
}

// A replica takes the writer from each log. One of an older release has none.
func TestWriterOfReplayedLog(t *testing.T) {
	end, two := LogPoint{at(1, "a", 100), 1}, name(2, "b")
	for _, next := range []Record{{ID: 2, Prev: end, writer: 7}, {ID: 2, Prev: end}, {}} {
		r := newReplica(t)
		r.put(end.Log, Record{ID: 1, writer: 5})
		r.put(two, next)
		tracker := Open(r.store, r.chain, end.Log, true)
		r.must(errors.Join(tracker.Continue(end.Position, two), tracker.Resume(two)))
		if got, _ := tracker.Record(two); got.writer != next.writer {
			t.Errorf("%q gives the writer %v", next, got.writer)
		}
	}
}
