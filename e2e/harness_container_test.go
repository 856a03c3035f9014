package e2e

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// container is a machine with a real systemd in namespaces of its own. Its root is an overlay of this machine's root;
// changes stay in memory and end with the container.
type container struct {
	t      testing.TB
	name   string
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
exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin container=mars ` + systemdPath + ` --system --show-status=yes
`

// installBuilt installs the programs under test, their units and settings in a container with `make install`.
const installBuilt = `make --silent -C /srv/source -o build install BIN=/srv/bin PREFIX=/usr VERSION=test
mkdir -m 700 /mars; ln -s /usr/lib/systemd/system/marsd.service /etc/systemd/system/`

// newContainer boots a machine in a network namespace. Before that, prepare runs in its root, with the first directory
// of files, if any, as /srv/files. The test is skipped with a reason if systemd cannot run in namespaces here.
func newContainer(t testing.TB, name, netns, prepare string, files ...string) *container {
	t.Helper()
	needBlockLayer(t, "unshare", "nsenter", "make")
	if _, err := os.Stat(systemdPath); err != nil {
		testutil.Missing(t, "systemd")
	}
	dir := filepath.Join(workDir(t), name)
	source, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "console"), 0o644, "")
	c := &container{t: t, name: name, done: make(chan struct{}), cgroup: filepath.Base(filepath.Dir(dir)), log: filepath.Join(dir, "console")}
	said := &testutil.Log{}
	c.cmd = exec.Command("nsenter", "--net=/run/netns/"+netns, "unshare", "--mount", "bash", "-c", bootOwnCgroup, "boot", c.cgroup)
	c.cmd.Env = append(os.Environ(), "BOOT="+bootContainer, "PREPARE="+prepare, "DIR="+dir, "NAME="+name, "BIN="+bin, "SOURCE="+source, "FILES="+append(files, dir)[0])
	c.cmd.Stdout, c.cmd.Stderr = said, said
	if err := realnode.Spawn(c.cmd); err != nil {
		t.Fatal(err)
	}
	go func() { _ = c.cmd.Wait(); close(c.done) }()
	t.Cleanup(c.off)
	testutil.WaitFor(t, 10*time.Minute, "systemd runs in "+name, func() bool {
		select {
		case <-c.done:
			skip(t, "systemd cannot run in namespaces here: "+oneLine(said.String()))
		default:
		}
		child := onlyChild(c.cmd.Process.Pid) // the script still runs one of its programs
		exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", child))
		if filepath.Base(exe) != "systemd" {
			return false
		}
		c.pid = child
		state, _ := exec.Command(c.enter()[0], append(c.enter()[1:], "systemctl", "is-system-running")...).Output()
		return bytes.HasPrefix(state, []byte("running")) || bytes.HasPrefix(state, []byte("degraded"))
	})
	return c
}

func (c *container) enter() []string {
	return []string{"nsenter", "-t", strconv.Itoa(c.pid), "-m", "-n", "-p", "-u", "-i", "-C", "-r", "-w"}
}

// path returns the path through which this process reaches a file of the container.
func (c *container) path(name string) string { return fmt.Sprintf("/proc/%d/root%s", c.pid, name) }

// off ends all processes of the container and frees its loop devices.
func (c *container) off() {
	if c.t.Failed() {
		if text, err := os.ReadFile(c.log); err == nil {
			c.t.Logf("--- console of %s\n%s", c.name, text)
		}
	}
	loops := c.loops()
	_ = c.cmd.Process.Kill() // --kill-child ends the others
	<-c.done
	removeCgroup(c.t, c.cgroup)
	for _, l := range loops {
		if l.lost() {
			tool(c.t, "losetup", "-d", "/dev/"+l.name)
		}
	}
}

// loopUse is one use of a loop device, from losetup until it is free. It can outlast the container, for example after
// `marsadm attach-fuse`. Then its backing file is on a file system that is no longer mounted.
type loopUse struct {
	name, file string
	number     string // the kernel's disk sequence number, new for each use
}

// containerLoops lists the loop devices that containers had when they were switched off.
var containerLoops struct {
	sync.Mutex
	list []loopUse
}

// loops returns the loop devices whose backing file exists in the container. Devices of other containers can be among
// them.
func (c *container) loops() (list []loopUse) {
	backing, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, b := range backing {
		name := strings.Split(b, "/")[3]
		l := loopUse{name, loopFile(name), loopNumber(name)}
		if _, err := os.Lstat(c.path(l.file)); l.file != "" && !errors.Is(err, fs.ErrNotExist) {
			list = append(list, l)
		}
	}
	containerLoops.Lock()
	defer containerLoops.Unlock()
	containerLoops.list = append(containerLoops.list, list...)
	return list
}

func (l loopUse) lost() bool {
	file := loopFile(l.name)
	return file != "" && file != l.file && loopNumber(l.name) == l.number
}

func loopFile(name string) string {
	b, _ := os.ReadFile("/sys/block/" + name + "/loop/backing_file")
	return strings.TrimSpace(string(b))
}

func loopNumber(name string) string {
	b, _ := os.ReadFile("/sys/block/" + name + "/diskseq")
	return string(b)
}

// TestContainerLoops: off finds and frees a loop device that a program in the container has left.
func TestContainerLoops(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newContainer(t, "hosta", newNetwork(t, 1).nodes[0], "true")
	out, err := exec.Command(c.enter()[0], append(c.enter()[1:], "sh", "-ec", "mkdir /run/x; mount -t tmpfs none /run/x; truncate -s 1M /run/x/disk; losetup -f --show /run/x/disk")...).Output()
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Base(strings.TrimSpace(string(out)))
	loops := c.loops()
	i := slices.IndexFunc(loops, func(l loopUse) bool { return l.name == name })
	if i < 0 || loops[i].lost() {
		t.Fatalf("%s is not among the loop devices of the running container, or counts as lost: %+v", name, loops)
	}
	c.off()
	if l := loops[i]; loopNumber(name) == l.number {
		t.Errorf("%+v is still in use after the container was switched off", l)
	}
}

// terminal is a shell that stays open for several commands.
type terminal struct {
	t    testing.TB
	in   io.Writer
	out  *bufio.Reader
	done string // printed after each command, with its exit status
}

// newTerminal starts bash. enter is a command prefix, for example to enter namespaces, and may be empty.
func newTerminal(t testing.TB, env []string, enter ...string) *terminal {
	t.Helper()
	line := append(enter, "bash", "--norc")
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = env
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = w, w
	if err := realnode.Spawn(cmd); err != nil {
		t.Fatal(err)
	}
	w.Close()
	t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait()
		r.Close()
	})
	return &terminal{t, in, bufio.NewReader(r), "end of " + filepath.Base(workDir(t))}
}

// run runs a command and returns its output and its exit status.
func (m *terminal) run(command string) (output string, status int) {
	m.t.Helper()
	if _, err := fmt.Fprintf(m.in, "{ %s\n} </dev/null; echo \"%s: $?\"\n", command, m.done); err != nil {
		m.t.Fatalf("%s: the shell has ended: %v", command, err)
	}
	var text strings.Builder
	for {
		line, err := m.out.ReadString('\n')
		before, code, end := strings.Cut(line, m.done+": ")
		text.WriteString(before)
		if err != nil {
			m.t.Fatalf("%s: the shell has ended: %v\n%s", command, err, text.String())
		}
		if end {
			status, err = strconv.Atoi(strings.TrimSpace(code))
			if err != nil {
				m.t.Fatal(err)
			}
			return text.String(), status
		}
	}
}
