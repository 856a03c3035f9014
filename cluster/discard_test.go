package cluster

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/daemon/logs"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// plantLog writes a copy of a log with one write of 'X', which no primary has made. Without an identity it is a log of
// an older release.
func (n *testNode) plantLog(log logfile.Name, r lineage.Record) {
	n.t.Helper()
	opt := logfile.WriterOptions{Now: func() time.Time { return time.Now().Add(-time.Hour) }}
	if r.ID != 0 {
		opt.Lineage = func() []byte { return []byte(r.String()) }
	}
	w, err := logfile.Create(filepath.Join(n.cfg.Root, d0), log, opt)
	if err == nil {
		_, err = w.Append([]logfile.Entry{{Pos: 1 << 20, Code: logfile.CodeWrite, Data: []byte(strings.Repeat("X", 4096))}})
	}
	if err != nil || w.Close() != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) discardedLogs() []string {
	list, _ := filepath.Glob(filepath.Join(n.cfg.Root, d0, "discarded-*")) // the pattern is valid
	return list
}

// A replica has an old copy of a name that the primary uses again. The copy continues the same position and has the same
// length as the new log, so only its identity tells them apart.
func TestStaleCopy(t *testing.T) {
	for name, id := range map[string]lineage.ID{"another identity": 7, "written by an older release": 0} {
		runInFakeTime(t, name, func(t *testing.T) {
			a, b := newPair(t, nil)
			a.create("r0")
			c := a.device("r0")
			defer c.Close()
			b.join("r0", "a")
			next := func(seq int) {
				write(t, c, int64(seq)*4096, []byte(strings.Repeat("y", 4096)))
				if err := c.Flush(context.Background()); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(filepath.Join(a.cfg.Root, schema.Log.Of("r0", seq, "a").Path), nil, 0o600); err != nil {
					t.Fatal(err)
				}
				a.await("rotates", func() bool { return a.get(schema.Version.Of("r0", seq, "a").Path) != "" })
			}
			b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
			b.stop()
			next(2)
			next(3)
			two := logfile.Name{Seq: 2, Host: "a"}
			link, err := lineage.ParseLink(two, a.get(d0+lineageLink(two)))
			if err != nil {
				t.Fatal(err)
			}
			link.ID = id
			b.plantLog(two, link.Record)
			b.start()
			want := contentSum(t, c)
			b.await("has the disk of a", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
			if list := b.discardedLogs(); len(list) != 1 {
				t.Fatalf("discarded logs: %v, want the old copy", list)
			}
			const message = d0 + "actual-b/msg-" + logs.KeyStaleCopy
			file := b.discardedLogs()[0]
			b.await("names the file", func() bool { return strings.Contains(b.get(message), file) })
			if err := os.Remove(file); err != nil {
				t.Fatal(err)
			}
			b.awaitLink(message, symlinktree.MessageOK)
		})
	}
}

// Discarded logs are kept while there is space, and deleted when it is low.
func TestDiscardedLogsMakeRoom(t *testing.T) { fakeTime(t, testDiscardedLogsMakeRoom) }

func testDiscardedLogsMakeRoom(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	b.join("r0", "a")
	b.await("is in sync", func() bool { return settled(a, b, "r0") })
	b.stop()
	b.plantLog(logfile.Name{Seq: 1, Host: "x"}, lineage.Record{ID: 7})
	b.start()
	b.await("moves the log aside", func() bool { return len(b.discardedLogs()) == 1 })
	b.put(d0+"todo-b/emergency-limit", "100")
	b.await("deletes it", func() bool { return len(b.discardedLogs()) == 0 })
}

// The writer restores a lineage link that was changed or deleted.
func TestLineageLinkIsRestored(t *testing.T) { fakeTime(t, testLineageLinkIsRestored) }

func testLineageLinkIsRestored(t *testing.T) {
	a, _ := newPair(t, nil)
	a.create("r0")
	a.device("r0").Close()
	const path = d0 + "lineage-000000001-a"
	want := a.get(path)
	if !strings.HasPrefix(want, "v1 id=") {
		t.Fatalf("lineage of the first log: %q", want)
	}
	for _, value := range []string{"typo", "v1 id=0000000000000001 version=", symlinktree.Deleted} {
		a.edit(func(tr *symlinktree.Tree) error {
			if value == symlinktree.Deleted {
				return tr.Delete(path)
			}
			return tr.Set(path, value)
		})
		a.awaitLink(path, want)
	}
}

// lineageLink returns the name of the link with the lineage of a log.
func lineageLink(log logfile.Name) string {
	return "lineage-" + strings.TrimPrefix(log.String(), logfile.Prefix)
}
