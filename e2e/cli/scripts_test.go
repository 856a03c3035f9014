//go:build e2e

package cli

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fsnotify/fsnotify"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// shell runs a script on this node, as an administrator would, and returns its output.
func shell(n *rig.Node, script string) string {
	n.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Extended(rig.WaitLimit))
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-uc", script)
	cmd.Env = append(n.Environ(), "PATH="+n.Bin+":"+os.Getenv("PATH"), "DIR="+n.Dir)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if ctx.Err() != nil || (err != nil && !errors.As(err, &exit)) {
		n.T.Fatalf("%s on %s: %v\n%s", script, n.Name, err, out)
	}
	return string(out)
}

// background is a script that runs in the background, in a process group of its own.
type background struct {
	cmd    *exec.Cmd
	output bytes.Buffer
}

// begin starts a script and returns when its marsadm waits for marsd.
func begin(n *rig.Node, script string) *background {
	n.T.Helper()
	// marsadm requests an update from marsd with this link, which marsd removes immediately.
	request := filepath.Join(n.Root(), "local-"+n.Name, "ask")
	n.WaitFor("has handled earlier requests", func() bool { _, err := os.Lstat(request); return os.IsNotExist(err) })
	links, err := fsnotify.NewWatcher()
	if err == nil {
		defer links.Close()
		err = links.Add(filepath.Dir(request))
	}
	if err != nil {
		n.T.Fatal(err)
	}
	// nohup, under which the tests may run, ignores SIGHUP.
	b := &background{cmd: exec.Command("env", "--default-signal", "bash", "-c", script)}
	b.cmd.Env = append(n.Environ(), "PATH="+n.Bin+":"+os.Getenv("PATH"))
	b.cmd.Stdout, b.cmd.Stderr = &b.output, &b.output
	b.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := realnode.Spawn(b.cmd); err != nil {
		n.T.Fatal(err)
	}
	for limit := time.After(rig.WaitLimit); ; {
		select {
		case e := <-links.Events:
			if e.Name == request && e.Has(fsnotify.Create) {
				return b
			}
		case err := <-links.Errors:
			n.T.Fatal(err)
		case <-limit:
			n.T.Fatalf("%s: marsadm has not requested an update from marsd", script)
		}
	}
}

// end sends a signal to all processes of the script, as a terminal does. It returns the signal that ended the script,
// or 0 if it exited.
func (b *background) end(t testing.TB, s syscall.Signal) syscall.Signal {
	t.Helper()
	if s != 0 {
		if err := syscall.Kill(-b.cmd.Process.Pid, s); err != nil {
			t.Fatal(err)
		}
	}
	_ = b.cmd.Wait() // the process state has the details
	if st := b.cmd.ProcessState.Sys().(syscall.WaitStatus); st.Signaled() {
		return st.Signal()
	}
	return 0
}

// TestScripts: marsadm in shell scripts completes its command or changes nothing, even if its output is closed, the
// disk is full or a signal arrives.
func TestScripts(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("disk", rig.MiB))
	b.JoinResource(b.Disk("disk", rig.MiB))
	b.Adm("wait-resource", "r0", "is-consistent")
	if v := b.View("is-consistent", "r0"); v != "1" {
		t.Errorf("view-is-consistent is %q after wait-resource is-consistent, want 1", v)
	}

	t.Run("pipe", func(t *testing.T) {
		for _, res := range []string{"x1", "x2", "x3"} {
			a.Adm("create-resource", res, a.Disk(res, rig.MiB))
		}
		shell(a, "marsadm pause-sync all | true")
		for _, res := range []string{"r0", "x1", "x2", "x3"} {
			if v := a.Link("resource-" + res + "/todo-hosta/sync"); v != "0" {
				t.Errorf("after pause-sync all with a closed pipe the switch of %s is %s, want 0", res, v)
			}
		}
		a.Adm("resume-sync", "all")
		if out := shell(a, "marsadm view --watch=0.1 r0 | head -1; echo ${PIPESTATUS[0]}"); !strings.HasSuffix(out, "\n141\n") {
			t.Errorf("view | head prints %q, want exit status 141 (SIGPIPE)", out)
		}
		for _, command := range []string{"view --json", "view-is-primary r0", "why r0", "dump-macros", "version"} {
			if out := shell(a, "marsadm "+command+" >/dev/full; echo $?"); !strings.Contains(out, "no space left") || !strings.HasSuffix(out, "\n1\n") {
				t.Errorf("%s with output to a full disk: want an error and exit status 1, got %q", command, out)
			}
		}
	})

	t.Run("secondary", func(t *testing.T) {
		if out := b.Adm("secondary", "r0"); !strings.Contains(out, "hosta stays primary") || a.Res("primary") != a.Name {
			t.Errorf("secondary on a secondary must change nothing and say that hosta stays primary: %s; designated is %s", out, a.Res("primary"))
		}
	})

	t.Run("signal", func(t *testing.T) {
		client := a.Client() // wait-umount waits for this client
		defer client.Close()
		for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM} {
			cmd := begin(a, "exec marsadm wait-umount r0")
			if got := cmd.end(t, s); got != s || !strings.Contains(cmd.output.String(), "interrupted while waiting") {
				t.Errorf("marsadm was ended by signal %d, want %d and a message: %s", got, s, &cmd.output)
			}
		}
		if got := begin(a, "while :; do marsadm wait-umount r0; done").end(t, syscall.SIGINT); got != syscall.SIGINT {
			t.Errorf("a loop around marsadm was ended by signal %d, want SIGINT", got)
		}
		hup := begin(a, "exec nohup marsadm wait-umount r0 --timeout=1")
		if got := hup.end(t, syscall.SIGHUP); got != 0 || !strings.Contains(hup.output.String(), "not reached within 1s") {
			t.Errorf("nohup marsadm after SIGHUP: ended by signal %d, want a timeout of its own: %s", got, &hup.output)
		}
	})

	t.Run("two primaries", func(t *testing.T) {
		for _, cmd := range []*background{begin(a, "marsadm primary r0"), begin(b, "marsadm primary r0")} {
			cmd.end(t, 0)
		}
		won := a
		testutil.WaitFor(t, rig.WaitLimit, "both nodes have the same designated primary", func() bool {
			won = a
			if b.Res("primary") == b.Name {
				won = b
			}
			return a.Res("primary") == b.Res("primary") && a.Res("primary") == won.Name
		})
		won.Adm("wait-resource", "r0", "is-device")
	})

	t.Run("nothing", func(t *testing.T) {
		for _, command := range []string{`view-sync-rest ""`, "view-replay-reached r0 nohost", "view-is-primary r0 nohost"} {
			if out := shell(a, "marsadm "+command+" 2>/dev/null; echo $?"); out != "1\n" && out != "2\n" {
				t.Errorf("%s: want no output and exit status 1 or 2, got %q", command, out)
			}
		}
	})
}

// TestAdminScripts runs the scripts in testdata/scripts, which are typical of administrators, in order on one pair of
// nodes, each of them twice.
func TestAdminScripts(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.MakeSecret()
	b.CopySecret(a)
	a.Disk("disk", 4*rig.MiB)
	b.Disk("disk", 4*rig.MiB)
	a.Start()
	b.Start()
	prelude := "set -eEu -o pipefail; trap 'echo \"failed: $BASH_COMMAND\"' ERR\n" +
		"LAB=" + c.Dir + " ADDR_hosta=" + a.Addr + " ADDR_hostb=" + b.Addr + "\n" +
		`on() { local node=$1; shift; MARS_ROOT=$LAB/$node/mars MARS_NODE=$node MARS_SECRET=$LAB/$node/secret "$@"; }` + "\n"
	scripts, err := filepath.Glob("testdata/scripts/*.sh")
	if err != nil || len(scripts) < 6 {
		t.Fatalf("testdata/scripts has %v (%v), want at least 6 scripts", scripts, err)
	}
	for _, name := range scripts {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for round := range 2 {
			if out := shell(a, "{ "+prelude+string(text)+"\n} 2>&1; echo done"); !strings.HasSuffix(out, "done\n") {
				t.Fatalf("%s, run %d:\n%s", name, round+1, out)
			}
		}
	}
}
