//go:build e2e

// Package container boots machines with a real systemd in namespaces, and types commands on them.
package container

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/sys/wait"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// Machine is a machine with a real systemd in namespaces of its own. Its root is an overlay of this machine's root;
// changes stay in memory and end with the container.
type Machine struct {
	T      testing.TB
	Name   string
	cmd    *exec.Cmd
	done   chan struct{}
	pid    int // process ID of systemd
	cgroup string
	log    string // console output
}

// bootContainer runs in the new namespaces. $DIR is the work directory, and $PREPARE holds commands that prepare the
// root; they find the programs, the repository and further files in /srv.
const bootContainer = `set -e
M=$DIR/m; R=$M/root
mkdir $M; mount -t tmpfs tmpfs $M; mkdir $M/upper $M/work $R
mount -t overlay overlay -o lowerdir=/,upperdir=$M/upper,workdir=$M/work $R
mount -t proc proc $R/proc
mount --bind $R/proc/sys $R/proc/sys; mount -o remount,bind,ro $R/proc/sys
mount -t sysfs -o ro sysfs $R/sys
mount -t cgroup2 none $R/sys/fs/cgroup
for d in dev run tmp etc/systemd/system; do mount -t tmpfs tmpfs $R/$d; done
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /dev/fuse /dev/loop-control /dev/fd /dev/std* $R/dev
for i in $(seq 0 63); do mknod $R/dev/loop$i b 7 $i; done
mkdir $R/dev/pts $R/dev/shm; mount -t devpts devpts $R/dev/pts; ln -s pts/ptmx $R/dev/ptmx
touch $R/dev/console; mount --bind $DIR/console $R/dev/console
hostname $NAME; echo $NAME >$R/etc/hostname; : >$R/etc/fstab
ln -s /lib/systemd/system/multi-user.target $R/etc/systemd/system/default.target
for u in getty.target systemd-udevd.service systemd-logind.service systemd-modules-load.service dbus.service apt-daily.timer; do
  ln -s /dev/null $R/etc/systemd/system/$u; done
mkdir -p $R/srv/bin $R/srv/source $R/srv/files
mount --bind $BIN $R/srv/bin; mount --bind $SOURCE $R/srv/source; mount --bind $FILES $R/srv/files
chroot $R bash -ec "$PREPARE"
umount $R/srv/bin $R/srv/source $R/srv/files; rmdir $R/srv/bin $R/srv/source $R/srv/files
mkdir -p $R/.old; cd $R; pivot_root . .old; umount -l /.old
exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin container=mars ` + SystemdPath + ` --system --show-status=yes
`

// InstallBuilt installs the programs under test, their units and settings in a container with `make install`.
const InstallBuilt = `make --silent -C /srv/source -o build install BIN=/srv/bin PREFIX=/usr VERSION=test
mkdir -m 700 /mars; ln -s /usr/lib/systemd/system/marsd.service /etc/systemd/system/`

// Boot boots a machine in a network namespace. Before that, prepare runs in its root, with the first directory
// of files, if any, as /srv/files. The test is skipped with a reason if systemd cannot run in namespaces here.
func Boot(t testing.TB, name, netns, prepare string, files ...string) *Machine {
	t.Helper()
	rig.NeedBlockLayer(t, "unshare", "nsenter", "make")
	if _, err := os.Stat(SystemdPath); err != nil {
		testutil.Missing(t, "systemd")
	}
	dir := filepath.Join(rig.WorkDir(t), name)
	source, err := filepath.Abs(rig.Repository)
	if err != nil {
		t.Fatal(err)
	}
	rig.WriteFile(t, filepath.Join(dir, "console"), 0o644, "")
	c := &Machine{T: t, Name: name, done: make(chan struct{}), cgroup: filepath.Base(filepath.Dir(dir)), log: filepath.Join(dir, "console")}
	said := &testutil.Log{}
	c.cmd = exec.Command("nsenter", "--net=/run/netns/"+netns, "unshare", "--mount", "bash", "-c", BootOwnCgroup, "boot", c.cgroup)
	c.cmd.Env = append(os.Environ(), "BOOT="+bootContainer, "PREPARE="+prepare, "DIR="+dir, "NAME="+name, "BIN="+rig.Bin, "SOURCE="+source, "FILES="+append(files, dir)[0])
	c.cmd.Stdout, c.cmd.Stderr = said, said
	if err := realnode.Spawn(c.cmd); err != nil {
		t.Fatal(err)
	}
	go func() { _ = c.cmd.Wait(); close(c.done) }()
	t.Cleanup(c.Off)
	testutil.WaitFor(t, 10*time.Minute, "systemd runs in "+name, func() bool {
		select {
		case <-c.done:
			testutil.Skip(t, "systemd cannot run in namespaces here: "+rig.OneLine(said.String()))
		default:
		}
		child := OnlyChild(c.cmd.Process.Pid) // the script still runs one of its programs
		exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", child))
		if filepath.Base(exe) != "systemd" {
			return false
		}
		c.pid = child
		state, _ := exec.Command(c.Enter()[0], append(c.Enter()[1:], "systemctl", "is-system-running")...).Output()
		return bytes.HasPrefix(state, []byte("running")) || bytes.HasPrefix(state, []byte("degraded"))
	})
	return c
}

// Enter returns the prefix of a command that runs in the container.
func (c *Machine) Enter() []string {
	return []string{"nsenter", "-t", strconv.Itoa(c.pid), "-m", "-n", "-p", "-u", "-i", "-C", "-r", "-w"}
}

// Path returns the path through which this process reaches a file of the container.
func (c *Machine) Path(name string) string { return fmt.Sprintf("/proc/%d/root%s", c.pid, name) }

// Off ends all processes of the container and frees its loop devices.
func (c *Machine) Off() {
	if c.T.Failed() {
		if text, err := os.ReadFile(c.log); err == nil {
			c.T.Logf("--- console of %s\n%s", c.Name, text)
		}
	}
	c.tryScript(freezeDaemon)
	loops := c.Loops()
	c.tryScript(abortFuse)
	_ = c.cmd.Process.Kill() // --kill-child ends the others
	<-c.done
	RemoveCgroup(c.T, c.cgroup)
	for _, l := range loops {
		if l.Lost() {
			rig.Tool(c.T, "losetup", "-d", "/dev/"+l.Name)
		}
	}
}

// The scripts that prepare Off.
const (
	// freezeDaemon keeps marsd from replacing the devices that abortFuse fails. Their new loop devices would stay.
	freezeDaemon = "timeout 10 systemctl kill --kill-who=main --signal=STOP marsd"
	// abortFuse fails the devices of marsd. An nbdfuse that is killed below a mounted file system can wait for itself.
	// umount aborts the connections, and then finds them in use.
	abortFuse = "umount --force --no-canonicalize /run/mars/fuse/*"
)

// tryScript runs a script if the machine is on, and ignores its result.
func (c *Machine) tryScript(script string) {
	if c.pid == 0 || wait.TryReceive(c.done) {
		return
	}
	line := append(c.Enter(), "sh", "-c", script)
	_ = exec.Command(line[0], line[1:]...).Run()
}

// Loops returns the loop devices whose backing file exists in the container. Devices of other containers can be among
// them.
func (c *Machine) Loops() (list []rig.LoopUse) {
	backing, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, b := range backing {
		name := strings.Split(b, "/")[3]
		l := rig.LoopUse{Name: name, File: rig.LoopFile(name), Number: rig.LoopNumber(name)}
		if _, err := os.Lstat(c.Path(l.File)); l.File != "" && !errors.Is(err, fs.ErrNotExist) {
			list = append(list, l)
		}
	}
	rig.ContainerLoops.Lock()
	defer rig.ContainerLoops.Unlock()
	rig.ContainerLoops.List = append(rig.ContainerLoops.List, list...)
	return list
}

// SystemdPath is the path in Debian.
const SystemdPath = "/lib/systemd/systemd"

// BootOwnCgroup runs before the new namespaces exist. $1 is the name of a control group. It unmounts what other tests
// have mounted, so that this machine does not keep it in use.
const BootOwnCgroup = `set -e
mount --make-rprivate /
awk '$2 ~ "/me2e-" {print $2}' /proc/mounts | xargs -r umount -l || true # a nested mount is gone with its parent
mount -t tmpfs none /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
mkdir -p /sys/fs/cgroup/$1
echo $$ > /sys/fs/cgroup/$1/cgroup.procs
exec unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc bash -c "$BOOT" boot
`

// OnlyChild returns the process ID of a process's child, or 0 without one.
func OnlyChild(pid int) int {
	list, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, name := range list {
		b, _ := os.ReadFile(name)
		_, rest, _ := strings.Cut(string(b), ") ") // after the name: state, parent
		if f := strings.Fields(rest); len(f) > 1 && f[1] == strconv.Itoa(pid) {
			child, _ := strconv.Atoi(filepath.Base(filepath.Dir(name)))
			return child
		}
	}
	return 0
}

// RemoveCgroup removes the control group of a machine that has ended.
func RemoveCgroup(t testing.TB, name string) {
	t.Helper()
	script := `mount --make-rprivate / && mount -t tmpfs none /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup || exit 0
for i in $(seq 100); do
	[ -d /sys/fs/cgroup/$1 ] || exit 0
	find /sys/fs/cgroup/$1 -depth -type d -exec rmdir {} + 2>/dev/null
	sleep 0.05
done
exit 1`
	if out, err := exec.Command("unshare", "--mount", "bash", "-c", script, "off", name).CombinedOutput(); err != nil {
		t.Errorf("the control group %s cannot be removed: %v %s", name, err, out)
	}
}
