//go:build e2e

package services

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReload: `marsd reload` applies new settings to the running marsd and reports the result. Invalid settings change
// nothing.
func TestReload(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 1)
	a := c.Nodes[0]
	a.CreateResource(a.Disk("disk", rig.MiB))
	pid := a.Process.Pid
	reload := func(extra ...string) (string, error) {
		t.Helper()
		cmd := a.Marsd(extra...)
		cmd.Args = slices.Insert(cmd.Args, 1, "reload")
		cmd.Stderr, cmd.Stdout = nil, nil
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	port := a.Addr + ":10809"
	if out, err := reload("--nbd-tcp", port, "--nbd-tls", "off"); err != nil || !strings.Contains(out, "current settings") {
		t.Fatalf("reload: %v: %s\n%s", err, out, a.LogFile().Tail(20))
	}
	if _, err := net.Dial("tcp", port); err != nil {
		t.Errorf("connect to the port of the new settings: %v", err)
	}
	open := a.Path("open-secret")
	if err := os.WriteFile(open, []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, wrong := range [][]string{{"--secret", open}, {"--nbd-tcp", a.Addr + ":1:1"}, {"--no-such-flag"}} {
		if out, err := reload(wrong...); err == nil {
			t.Errorf("reload with the invalid %q succeeded: %s", wrong, out)
		}
	}
	if _, err := net.Dial("tcp", port); err != nil {
		t.Errorf("the port no longer answers after a failed reload: %v", err)
	}
	// SIGHUPs that arrive while marsd replaces its program do not end it.
	done := make(chan error)
	go func() {
		out, err := reload()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		done <- err
	}()
	for running := true; running; {
		select {
		case err := <-done:
			running = false
			if err != nil {
				t.Fatalf("reload under SIGHUP: %v\n%s", err, a.LogFile().Tail(20))
			}
		case <-time.After(time.Millisecond):
			syscall.Kill(pid, syscall.SIGHUP)
		}
	}
	a.Adm("wait-resource", "r0", "is-device")
	if a.Process.Pid != pid || !a.Running() {
		t.Error("marsd has ended, or runs as another process")
	}
}

// TestUnusableHandover: a marsd that cannot read the handover of its predecessor frees the inherited port, and serves.
func TestUnusableHandover(t *testing.T) {
	testutil.Program(t, "/usr/bin/python3")
	t.Parallel()
	a := rig.NewCluster(t, 1).Nodes[0]
	a.CreateResource(a.Disk("disk", rig.MiB))
	a.Stop()
	const predecessor = `#!/usr/bin/python3
import os, socket, sys
port = socket.create_server((%q, 7778))
port.set_inheritable(True)
os.environ["MARSD_HANDOVER"] = str(os.memfd_create("empty", 0))
os.execv(%q, sys.argv)
`
	bin := a.Bin
	a.Bin = t.TempDir()
	rig.Tool(t, "sh", "-c", `printf %s "$1" >"$0" && chmod +x "$0"`, a.Bin+"/marsd", fmt.Sprintf(predecessor, a.Addr, bin+"/marsd"))
	a.Start()
	a.Bin = bin
	a.Adm("wait-resource", "r0", "is-device")
	if !strings.Contains(a.Log(), "the list of descriptors from the previous marsd") {
		t.Errorf("marsd does not report the handover:\n%s", a.LogFile().Tail(20))
	}
}

// TestReloadsAtOnce: reloads that begin at the same time run one after the other, and each gets its answer.
func TestReloadsAtOnce(t *testing.T) {
	t.Parallel()
	a := rig.NewCluster(t, 1).Nodes[0]
	a.CreateResource(a.Disk("disk", rig.MiB))
	client := a.Client()
	const reloads = 3
	var wg sync.WaitGroup
	for range reloads {
		cmd := a.Marsd()
		cmd.Args = slices.Insert(cmd.Args, 1, "reload")
		wg.Go(func() {
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("reload: %v: %s", err, out)
			}
		})
	}
	wg.Wait()
	if n := strings.Count(a.Log(), "stopping to execute the new program"); n != reloads {
		t.Errorf("marsd was replaced %d times, want %d", n, reloads)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Errorf("FLUSH after the reloads: %v", err)
	}
}

// A reload without flags keeps those of the running marsd.
func TestReloadWithoutFlags(t *testing.T) {
	a := rig.FirstNodes(t, 1, 1).Nodes[0]
	a.CreateResource(a.Disk("disk", rig.MiB))
	rig.WriteAt(t, a, 0, 'F')
	cmd := a.Marsd()
	cmd.Args = []string{cmd.Args[0], "reload"}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	a.Serves("F") // at the socket in its --nbd-dir
}
