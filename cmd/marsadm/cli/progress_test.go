package cli

import (
	"bytes"
	"testing"
	"time"

	"mars/cluster/command/control"
)

// A long wait shows share, remaining time and rate; on a terminal in one line, which is erased at the end.
func TestProgress(t *testing.T) {
	const erase, first, second = "\r\x1b[K", "r0: sync of hostb: 37 % of 64 MiB", "r0: sync of hostb: 68 % of 64 MiB, 2.0 s left at 10 MiB/s"
	for _, c := range []struct {
		name     string
		terminal bool
		follow   time.Duration
		measure  control.Measure
		want     string
	}{
		{"terminal", true, 0, nil, erase + "00:00:02 " + first + erase + "00:00:04 " + second + erase},
		{"script", false, 0, nil, ""},
		{"--watch", false, time.Second, nil, first + "\n" + second + "\n"},
		{"other work", true, 0, control.InWords,
			erase + "00:00:02 r0: waiting until it ends: half" + erase + "00:00:04 r0: waiting until it ends: half" + erase},
	} {
		r := newRig(t, "hostb")
		r.use("pair")
		r.put("resource-r0/syncstatus-hostb -> 25165824 @-1\nresource-r0/actual-hostb/is-syncing -> 1")
		var out bytes.Buffer
		j := r.session("wait-resource", "hostb", &out, &out).job("r0", nil)
		j.followInterval = c.follow
		if c.terminal {
			j.err.board = &board{w: &out}
		}
		p := j.newProgress("it ends", c.measure)
		after := func(d time.Duration) {
			p.now = func() time.Time { return p.begin.Add(d) }
			p.update("half")
		}
		after(0)
		after(2 * time.Second)
		after(2 * time.Second)
		r.put("resource-r0/syncstatus-hostb -> 46137344 @0")
		j.Tree = r.tree()
		after(4 * time.Second)
		p.done()
		if out.String() != c.want {
			t.Errorf("%s: %q, want %q", c.name, out.String(), c.want)
		}
	}
}

// Each of several waits has a line, and a message erases them first.
func TestBoard(t *testing.T) {
	var out bytes.Buffer
	w, a, b := newLineWriter(&out), new(waitProgress), new(waitProgress)
	w.board = &board{w: &out}
	w.board.set(a, "a")
	w.board.set(b, "b")
	w.write("message\n")
	w.board.set(a, "")
	if want := "\r\x1b[Ka\r\x1b[Ka\nb\r\x1b[K\x1b[A\x1b[Kmessage\n\r\x1b[Kb"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
