package machine

import (
	"errors"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/model/service"
	"mars/internal/sys/linux"
	"mars/internal/testkit/testutil"
)

// startOnTmpfs starts the service, and replaces its mount by a real file system.
func (b *bench) startOnTmpfs() {
	b.start()
	b.must(os.MkdirAll(b.path("srv/db"), 0o700))
	if err := unix.Mount("/dev/null", b.path("srv/db"), "tmpfs", 0, ""); err != nil {
		testutil.Skip(b.t, "mounts need root")
	}
	b.t.Cleanup(func() { _ = unix.Unmount(b.path("srv/db"), unix.MNT_DETACH) })
	b.host.procDir = linux.OwnMounts
}

// launch runs a script that ends by executing sleep. The process does not descend from the test, which stands for marsd.
func (b *bench) launch(script string) process {
	cmd := exec.Command("sh", "-c", "("+script+") >/dev/null 2>&1 & echo $!")
	cmd.Dir = b.dir
	out, err := cmd.Output()
	b.must(err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(out)))
	b.must(err)
	p := process(pid)
	b.t.Cleanup(func() {
		if !p.hasEnded() {
			p.kill()
		}
	})
	testutil.WaitFor(b.t, time.Minute, "the process sleeps", func() bool { return strings.Contains(p.read("wchan"), "sleep") })
	return p
}

func TestUsersAreFoundAndEvicted(t *testing.T) {
	testutil.Program(t, "unshare")
	testutil.Program(t, "mount")
	for name, script := range map[string]string{
		"a directory":       "cd srv/db; exec sleep 1000",
		"an open file":      "exec sleep 1000 3>srv/db/file",
		"a mapped library":  "cp $(grep -om1 '/.*/libc[.-].*' /proc/self/maps) srv/db/lib; LD_PRELOAD=srv/db/lib exec sleep 1000",
		"another namespace": "mkdir data; exec unshare --mount sh -c 'mount --bind srv/db data; cd data; exec sleep 1000'",
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.startOnTmpfs()
			bystander := b.launch("cd srv; exec sleep 1000")
			user := b.launch(script)
			m := b.Machine.(*machine)
			v, err := m.view(t.Context(), service.Local{})
			b.must(err)
			if got, want := m.foreignUser(t.Context(), v, ownUsers{}), user.String()+" uses "+b.path("srv/db"); got != want {
				t.Errorf("%q, want %q", got, want)
			}
			m.evict(t.Context(), v.start.Mounts[0])
			testutil.WaitFor(t, time.Minute, "the user has ended", user.hasEnded)
			if bystander.hasEnded() {
				t.Error("a process outside of the mount was killed")
			}
		})
	}
}

func TestBindMountIsFoundAndRemoved(t *testing.T) {
	testutil.Program(t, "umount")
	b := newBench(t)
	b.startOnTmpfs()
	b.must(os.Mkdir(b.path("bound"), 0o700))
	b.must(unix.Mount(b.path("srv/db"), b.path("bound"), "", unix.MS_BIND, ""))
	b.target.Demoted = true
	if s := b.look(); !strings.HasSuffix(s.StopObstacle, "also mounted on "+b.path("bound")) {
		t.Errorf("the obstacle is %q", s.StopObstacle)
	}
	b.Machine.(*machine).evict(t.Context(), b.target.Wish.Volumes[0])
	if err := unix.Unmount(b.path("bound"), 0); err == nil {
		t.Error("the bind mount has stayed")
	}
}

// A stop that would succeed is not refused, so a user counts only if nothing suggests that it ends with the service.
func TestUserThatCanEndWithServiceIsNoObstacle(t *testing.T) {
	testutil.Program(t, "unshare")
	const shell = "cd srv/db; exec sleep 1000"
	bind := func(b *bench) {
		b.must(os.Mkdir(b.path("bound"), 0o700))
		b.must(unix.Mount(b.path("srv/db"), b.path("bound"), "", unix.MS_BIND, ""))
		b.t.Cleanup(func() { b.must(unix.Unmount(b.path("bound"), 0)) })
	}
	for name, arrange := range map[string]func(*bench){
		"a stop command of the administrator": func(b *bench) {
			b.launch(shell)
			b.write("local.conf", "[Service]\nExecStopPost=fuser -km /srv/db\n")
			b.write("properties", "DropInPaths="+b.path("local.conf")+"\n")
		},
		"a client": func(b *bench) {
			ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0) // the client inherits them
			b.must(err)
			b.launch(shell)
			b.must(errors.Join(unix.Close(ends[0]), unix.Close(ends[1])))
		},
		"a container": func(b *bench) {
			b.launch("unshare --pid --fork --kill-child sh -c '" + shell + "' & echo $! >container; exec sleep 1000")
			b.t.Cleanup(func() { b.must(exec.Command("sh", "-c", "kill -9 $(cat "+b.path("container")+")").Run()) })
			table, err := b.host.readMounts()
			b.must(err)
			testutil.WaitFor(b.t, time.Minute, "the container uses the mount", func() bool {
				return len(table.users(b.t.Context(), table.at(b.path("srv/db")))) > 0
			})
		},
		"a bind mount beside a unit that may mount": func(b *bench) {
			bind(b)
			b.write("properties", "BoundBy="+process(os.Getpid()).units()[0]+"\n")
		},
		"a bind mount that stops when it is unneeded": func(b *bench) {
			bind(b)
			b.write("properties", "StopWhenUnneeded=yes\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.startOnTmpfs()
			arrange(b)
			b.target.Demoted = true
			if s := b.look(); s.StopObstacle != "" || !s.AllUp {
				t.Errorf("%+v", s)
			}
		})
	}
}

func TestOtherUserDelaysOnlyPlannedStops(t *testing.T) {
	type result struct{ keepsKeys, keepsRole bool }
	for name, c := range map[string]struct {
		change func(*bench)
		want   result
	}{
		"no stop":         {func(*bench) {}, result{}},
		"other options":   {func(b *bench) { b.target.Wish.Volumes[0].Options = "noatime" }, result{keepsKeys: true}},
		"a larger device": {func(b *bench) { b.target.Outgrown = true }, result{keepsKeys: true}},
		"no units at all": {func(b *bench) { b.target.Wish.Units = nil }, result{}},
		"a demotion":      {func(b *bench) { b.target.Demoted = true }, result{keepsRole: true}},
		"a failed unit": {func(b *bench) {
			b.target.Demoted = true
			b.write("a.service", "failed\n")
		}, result{}},
		"a lasting demotion": {func(b *bench) {
			b.target.Demoted = true
			b.Machine.(*machine).demotedAt = time.Now().Add(-demotionGrace)
		}, result{}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.startOnTmpfs()
			b.launch("cd srv/db; exec sleep 1000")
			c.change(b)
			s := b.look()
			if got := (result{len(s.Obstacles) > 0, s.StopObstacle != ""}); got != c.want {
				t.Errorf("%+v, want %+v", s, c.want)
			}
		})
	}
}
