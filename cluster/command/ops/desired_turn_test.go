package ops

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

func TestKilledApplyIsNoRival(t *testing.T) {
	s, _ := halfCreated(t, new(transcript))
	if err := errors.Join(s.MakeDir("ips"), s.MakeDir(schema.DefaultsDir.Path)); err != nil {
		t.Fatal(err)
	}
	for host, age := range map[string]time.Duration{"running": 0, "killed": time.Hour} {
		if err := s.Tree.Set(schema.Address.Of(host).Path, "127.0.0.1"); err != nil {
			t.Fatal(err)
		}
		if err := s.Tree.SetAt(schema.Turn.Of(host).Path, "apply", s.Tree.Clock().Now()-symlinktree.Stamp(age)); err != nil {
			t.Fatal(err)
		}
	}
	if got := newWorker(s).rivals(); !slices.Equal(got, []string{"running"}) {
		t.Errorf("the rivals are %q", got)
	}
}

func TestTurnLapsesAfterLastResource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		released := make(chan time.Time, 2)
		held := turn{release: func() { released <- time.Now() }}
		held.noteBegin(2)
		time.Sleep(time.Hour)
		held.noteBegin(2)
		lastBegan := time.Now()
		if got := (<-released).Sub(lastBegan); got != turnLimit {
			t.Errorf("the turn ends %v after the last resource has begun, want %v", got, turnLimit)
		}
	})
}
