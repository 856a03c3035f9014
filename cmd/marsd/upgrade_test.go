package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster"
	"mars/internal/testkit/testutil"
)

func TestParseHandover(t *testing.T) {
	for _, tc := range []struct {
		text string
		ok   bool
	}{
		{`{}`, true},
		{`{"Listeners":{"tcp 127.0.0.1:7778":5},"Devices":{"r0":[{"FD":6},{"FD":7,"Received":"AAEC"}]}}`, true},
		{``, false},
		{`[]`, false},
		{`{"Listeners":{"tcp :1":2}}`, false},
		{`{"Listeners":{"tcp :1":-1}}`, false},
		{`{"Listeners":{"tcp :1":5},"Devices":{"r0":[{"FD":5}]}}`, false},
		{`{"Devices":{"r0":[{"FD":8},{"FD":8}]}}`, false},
		{`{"Snapshots":{"r0@s.1":[{"FD":8,"Kind":"client"}]}}`, true},
		{`{"Devices":{"db.wal":[{"FD":6}]},"Exports":{"db.wal":[{"FD":7}]},"Snapshots":{"db.wal@s":[{"FD":8}]}}`, true},
		{`{"Snapshots":{"r0@../s":[{"FD":8}]}}`, false},
		{`{"Exports":{"r0":[{"FD":8}]},"Snapshots":{"r0@s":[{"FD":8}]}}`, false},
		{`{"Devices":{"../r0":[{"FD":8}]}}`, false},
		{`{"Devices":{"r0":[{"FD":8,"Received":"?"}]}}`, false},
	} {
		h, err := parseHandover([]byte(tc.text))
		if (err == nil) != tc.ok {
			t.Errorf("%s: %+v, %v; want accepted: %v", tc.text, h, err, tc.ok)
		}
	}
	h, err := parseHandover([]byte(`{"Devices":{"r0":[{"FD":7,"Received":"AAEC"}]}}`))
	if err != nil || string(h.Devices["r0"][0].Received) != "\x00\x01\x02" || h.Devices["r0"][0].FD != 7 {
		t.Errorf("the connection is %+v, %v", h, err)
	}
}

func FuzzParseHandover(f *testing.F) {
	f.Add([]byte(`{"Listeners":{"tcp :1":5},"Devices":{"r0":[{"FD":6,"Received":"AAEC"}]}}`))
	f.Add([]byte(`{"Devices":{"r0":[{"FD":3},{"FD":3}]}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := parseHandover(b)
		if err != nil {
			return
		}
		seen := make(map[int]bool)
		check := func(fd int) {
			if fd < 3 || seen[fd] {
				t.Errorf("descriptor %d is accepted", fd)
			}
			seen[fd] = true
		}
		for _, fd := range h.Listeners {
			check(fd)
		}
		for _, list := range h.Devices {
			for _, s := range list {
				check(s.FD)
			}
		}
		again, err := json.Marshal(h)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := parseHandover(again); err != nil {
			t.Errorf("an accepted handover is not accepted again: %v", err)
		}
	})
}

// A marsd that replaces itself by exec hands over listeners, connections, and the data that they had received.
func TestInherit(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	lf, err := l.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	l.Close()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pair[1])
	lfd, err := unix.FcntlInt(lf.Fd(), unix.F_DUPFD, 3)
	lf.Close()
	if err != nil {
		t.Fatal(err)
	}
	mem, err := unix.MemfdCreate("handover", 0)
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf(`{"Listeners":{"tcp %s":%d},"Devices":{"r0":[{"FD":%d,"Received":"bWFycw=="}]}}`, addr, lfd, pair[0])
	if _, err := unix.Write(mem, []byte(text)); err != nil {
		t.Fatal(err)
	}
	if _, err := unix.Seek(mem, 0, io.SeekStart); err != nil {
		t.Fatal(err)
	}
	t.Setenv(handoverEnv, strconv.Itoa(mem))
	u := newUpgrade(t.TempDir())
	devices, err := u.inherit()
	if err != nil || len(devices["r0"]) != 1 || string(devices["r0"][0].Received) != "mars" {
		t.Fatalf("the connections are %+v (%v), want one for r0 with the received data", devices, err)
	}
	devices["r0"][0].Socket.Close()
	if _, ok := os.LookupEnv(handoverEnv); ok {
		t.Error("child processes of marsd would find the handover as well")
	}
	got, err := u.listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", addr) // connected before any accept: the socket was open all the time
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if s, err := got.Accept(); err != nil {
		t.Error(err)
	} else {
		s.Close()
	}
	// A closed listener stays for the next marsd. One that this marsd does not need is closed.
	got.Close()
	if len(u.listeners) != 1 {
		t.Errorf("%d listeners are kept, want 1", len(u.listeners))
	}
	u.closeUnused()
	if c, err := net.Dial("tcp", addr); err == nil {
		c.Close()
		t.Error("the port is still open")
	}
	if d, err := newUpgrade(t.TempDir()).inherit(); d != nil || err != nil {
		t.Errorf("without a predecessor: %v, %v", d, err)
	}
	for _, bad := range []string{"x", "2", "-7"} {
		t.Setenv(handoverEnv, bad)
		if _, err := newUpgrade(t.TempDir()).inherit(); err == nil {
			t.Errorf("descriptor %q is accepted", bad)
		}
	}
}

// marsd first tries the new program. It keeps running if that does not start, or is not marsd, and hands over to a good
// one.
func TestUpgradeTriesFirst(t *testing.T) {
	dir := t.TempDir()
	cfg := cluster.DefaultConfig(filepath.Join(dir, "mars"), "a")
	cfg.SecretFile = filepath.Join(dir, "secret")
	if err := os.Mkdir(cfg.Root, 0o700); err != nil {
		t.Fatal(err)
	}
	node, err := cluster.NewNode(cfg)
	if err != nil {
		t.Fatal(err)
	}
	said := &testutil.Log{}
	u := newUpgrade(t.TempDir())
	u.program = filepath.Join(dir, "marsd")
	install := func(script string) {
		t.Helper()
		tmp := u.program + ".new"
		if err := os.WriteFile(tmp, []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(tmp, u.program); err != nil {
			t.Fatal(err)
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	usr2 := caught(syscall.SIGUSR2)
	go func() {
		defer close(ended)
		u.watch(ctx, usr2, node, stop, slog.New(slog.NewTextHandler(said, nil)))
	}()
	defer stop()
	for i, tc := range []struct{ name, script, want string }{
		{"missing", "", "no such file"},
		{"fails", "#!/bin/sh\necho broken library; exit 127\n", "broken library"},
		{"no executable", "nonsense", "exec format error"},
		{"another program", "#!/bin/sh\necho usage: something else\n", "is not marsd"},
		{"refuses the settings", "#!/bin/sh\nfor last; do :; done\n[ $last = --check ] && echo marsd: bad line && exit 1\necho usage: marsd\n", "bad line"},
	} {
		if tc.script != "" {
			install(tc.script)
		}
		if err := syscall.Kill(os.Getpid(), syscall.SIGUSR2); err != nil {
			t.Fatal(err)
		}
		testutil.WaitFor(t, testutil.Timeout, tc.name+": the reason in the log", func() bool {
			return strings.Count(said.String(), "no upgrade") > i && strings.Contains(said.String(), tc.want)
		})
		if ctx.Err() != nil || node.HandsOver() {
			t.Fatalf("%s: the running marsd stops", tc.name)
		}
	}
	install("#!/bin/sh\necho marsd: the settings are in order\n")
	if err := syscall.Kill(os.Getpid(), syscall.SIGUSR2); err != nil {
		t.Fatal(err)
	}
	select {
	case <-ended:
	case <-time.After(20 * time.Second):
		t.Fatal("marsd does not change to the new program")
	}
	if ctx.Err() == nil || !node.HandsOver() {
		t.Errorf("context ended: %v, handover: %v; want both", ctx.Err(), node.HandsOver())
	}
}

// If the check of the new program takes too long, the error says so, and does not only name the signal that ended it.
func TestUpgradeCheckTimesOut(t *testing.T) {
	u := newUpgrade(t.TempDir())
	u.program = filepath.Join(t.TempDir(), "marsd")
	if err := os.WriteFile(u.program, []byte("#!/bin/sh\nexec sleep 600\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	err := u.checkProgram(ctx, nil)
	if err == nil || !strings.Contains(err.Error(), "--check has not exited within") {
		t.Errorf("error %v, want one that names the time limit", err)
	}
}
