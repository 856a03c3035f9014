package machine

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/service"
	"mars/internal/testkit/testutil"
)

// withCheck gives the service the health check db, which the bench looks for in the directories own and shipped.
func (b *bench) withCheck() *machine {
	m := b.Machine.(*machine)
	m.checker.dirs = []string{b.path("own"), b.path("shipped")}
	b.target.Wish.Check = service.Check{Name: "db", Every: time.Second, Timeout: time.Minute}
	return m
}

func TestResultsOfHealthCheck(t *testing.T) {
	testutil.Program(t, "head")
	for name, c := range map[string]struct {
		program, want string
		unusable      bool
	}{
		"success":             {program: "#!/bin/sh\necho fine"},
		"the last line":       {program: "#!/bin/sh\necho first; printf 'no \\033answer\\n\\n' >&2; exit 2", want: "db has failed: “no answer”"},
		"no output":           {program: "#!/bin/sh\nexit 3", want: "has failed: exit status 3"},
		"a signal":            {program: "#!/bin/sh\nkill $$", want: "has failed: signal: terminated"},
		"much output":         {program: "#!/bin/sh\nhead -c 1000000 /dev/zero; echo end; exit 1", want: "has failed: “end”"},
		"a missing tool":      {program: "#!/bin/sh\nno-such-tool", want: "no-such-tool", unusable: true},
		"no interpreter":      {program: "#!/no/such/shell", want: "cannot be run", unusable: true},
		"no interpreter line": {program: "true", want: "exec format error", unusable: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			m := b.withCheck()
			b.start()
			b.write("shipped/db", c.program)
			err := m.Check(t.Context(), b.target)
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("the result is %v, want %q", err, c.want)
			}
			obstacle := b.look().CheckObstacle
			if errors.Is(err, service.ErrCheckUnusable) != c.unusable || (obstacle != "") != c.unusable {
				t.Errorf("the result is %v, and the obstacle %q", err, obstacle)
			}
		})
	}
}

func TestOnlyInstalledChecksRun(t *testing.T) {
	b := newBench(t)
	m := b.withCheck()
	expect := func(want string) {
		t.Helper()
		err := m.Check(t.Context(), b.target)
		s := b.look()
		if !errors.Is(err, service.ErrCheckUnusable) || !strings.Contains(s.CheckObstacle, want) || len(s.Obstacles) > 0 {
			t.Errorf("the result is %v, and the state %+v; want %q", err, s, want)
		}
	}
	expect(b.path("own/db") + " is not installed")

	b.write("shipped/db", "#!/bin/sh\n")
	b.write("own/db", "#!/bin/sh\n")
	b.must(os.Chmod(b.path("own/db"), 0o600))
	expect(b.path("own/db") + " is not executable")

	b.target.Wish.Check.Name = "../shipped/db"
	expect("no name of a program")
}

func TestEnvironmentOfHealthCheck(t *testing.T) {
	t.Setenv("MARS_SECRET", "secret")
	b := newBench(t)
	m := b.withCheck()
	b.target.Wish.Address = netip.MustParsePrefix("192.0.2.10/24")
	b.write("own/db", "#!/bin/sh\necho $# $PWD $MARS_RESOURCE $MARS_MOUNTS $MARS_ADDRESS ${MARS_SECRET-none}; exit 1")
	want := "the health check db has failed: “0 / db " + b.path("srv/db") + " 192.0.2.10 none”"
	if err := m.Check(t.Context(), b.target); fmt.Sprint(err) != want {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestHealthCheckLeavesNoProcess(t *testing.T) {
	testutil.Program(t, "sleep")
	testutil.Program(t, "setsid") // as su does, it leaves the process group
	for end, want := range map[string]string{"exit 0": "<nil>", "wait": "has not answered within 2s"} {
		b := newBench(t)
		m := b.withCheck()
		b.target.Wish.Check.Timeout = 2 * time.Second
		b.write("own/db", "#!/bin/sh\ntrap '' TERM; setsid sleep 1000 & echo $! >"+b.path("child")+"; "+end)
		if err := m.Check(t.Context(), b.target); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", end, err, want)
		}
		text, _ := os.ReadFile(b.path("child"))
		child, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		testutil.WaitFor(t, time.Minute, "the child has ended", process(child).hasEnded)
	}
}

func (p process) hasEnded() bool { return p.read("cmdline") == "" }

func TestUnkillableCheckIsNotRepeated(t *testing.T) {
	b := newBench(t)
	m := b.withCheck()
	b.write("own/db", "#!/bin/sh\n")
	m.checker.running.Lock()
	if err := m.Check(t.Context(), b.target); err == nil || errors.Is(err, service.ErrCheckUnusable) {
		t.Errorf("the result is %v", err)
	}
}
