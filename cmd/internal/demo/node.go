package demo

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"mars/cluster/command/control"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/input"
	"mars/internal/sys/lists"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// node is one machine of the demo: a directory with everything that it owns, and
// the daemon's process while it runs.
type node struct {
	name string
	addr string // ADDR or ADDR:PORT, as in its ips link
	dir  string
	exe  string
	pool string // the setting pools; a node without one has no settings file

	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended
}

func (n *node) root() string   { return filepath.Join(n.dir, "mars") }
func (n *node) secret() string { return filepath.Join(n.dir, "secret") }
func (n *node) nbdDir() string { return filepath.Join(n.dir, "run") }
func (n *node) disk() string   { return filepath.Join(n.dir, "disk") }
func (n *node) socket(res string) string {
	return filepath.Join(n.nbdDir(), res+".sock")
}
func (n *node) logFile() string    { return filepath.Join(n.dir, "marsd.log") }
func (n *node) configFile() string { return filepath.Join(n.dir, "marsd.conf") }

// env returns the environment in which marsd and marsadm run as on that machine.
func (n *node) env() []string {
	return []string{"MARS_ROOT=" + n.root(), "MARS_NODE=" + n.name, "MARS_SECRET=" + n.secret()}
}

// prepare makes the directories, and a file with which a shell uses this node.
func (n *node) prepare() error {
	for _, d := range []string{n.root(), n.nbdDir()} {
		if err := os.MkdirAll(d, 0o700); err != nil {
			return err
		}
	}
	var b strings.Builder
	for _, e := range n.env() {
		fmt.Fprintf(&b, "export %s\n", input.ShellWord(e))
	}
	return os.WriteFile(filepath.Join(n.dir, "env"), []byte(b.String()), 0o600)
}

// makeDisk makes an empty disk.
func (n *node) makeDisk(size int64) error {
	f, err := os.OpenFile(n.disk(), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}

// firstBlock reads the start of the disk.
func (n *node) firstBlock() ([]byte, error) {
	f, err := os.Open(n.disk())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	block := make([]byte, blockSize)
	_, err = io.ReadFull(f, block)
	return block, err
}

// configure writes the settings file of the daemon: its pool, and further lines.
func (n *node) configure(lines ...string) error {
	lines = append([]string{"pools = " + n.pool}, lines...)
	return os.WriteFile(n.configFile(), []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}

// daemonArgs returns the arguments of marsd. The rest of its settings is in the environment.
func (n *node) daemonArgs() []string {
	args := []string{"--bind", n.addr, "--nbd-dir", n.nbdDir(), "--kernel-nbd", "off", "--http", n.page()}
	if n.pool != "" {
		args = append(args, "--config", n.configFile())
	}
	return args
}

// page returns the address of the node's status page.
func (n *node) page() string {
	host, port, err := net.SplitHostPort(n.addr)
	if err != nil {
		return net.JoinHostPort(n.addr, strconv.Itoa(defaultPort+pagePort))
	}
	number, _ := strconv.Atoi(port)
	return net.JoinHostPort(host, strconv.Itoa(number+pagePort))
}

// start starts the daemon. Unless keep is set, the kernel kills it when the demo ends, even if that is killed. For this
// Run stays on one thread.
func (n *node) start(keep bool) error {
	out, err := os.OpenFile(n.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := exec.Command(n.exe, n.daemonArgs()...)
	cmd.Env = append(append(environ(), n.env()...), "NO_COLOR=1")
	cmd.Stdout, cmd.Stderr = out, out
	// A group of its own: Ctrl-C is for the demo, which then stops the daemons.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if !keep {
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start marsd of %s: %w", n.name, err)
	}
	n.cmd, n.done = cmd, make(chan struct{})
	go func(done chan struct{}) {
		defer close(done)
		_ = cmd.Wait() // only its end matters; the log has the reason
	}(n.done)
	return nil
}

// environ returns the environment of this process without variables that would change the daemons.
func environ() []string {
	return lists.Filter(os.Environ(), func(e string) bool {
		return !strings.HasPrefix(e, "MARS_") && !strings.HasPrefix(e, "NOTIFY_SOCKET=")
	})
}

func (n *node) running() bool {
	if n.cmd == nil {
		return false
	}
	return !wait.TryReceive(n.done)
}

func (n *node) pid() int { return n.cmd.Process.Pid }

// kill stops the daemon with SIGKILL. As after a power failure, the node has no sockets and no clients afterwards.
func (n *node) kill() {
	if n.running() {
		_ = n.cmd.Process.Kill()
		<-n.done
	}
	_ = os.RemoveAll(n.nbdDir())
}

// stop stops the daemon with SIGTERM, or with SIGKILL if that takes longer than timeout.
func (n *node) stop(timeout time.Duration) {
	if !n.running() {
		return
	}
	_ = n.cmd.Process.Signal(syscall.SIGTERM)
	if !wait.AtMost(timeout, n.done) {
		n.kill()
	}
}

// marsadm runs a command of marsadm as on that machine.
func (n *node) marsadm(ctx context.Context, args ...string) (stdout, stderr []byte, code int) {
	var out, errs bytes.Buffer
	code = cli.Run(ctx, args, &out, &errs, cli.Env{Env: control.Env{
		Getenv: func(key string) string {
			for _, e := range n.env() {
				if v, ok := strings.CutPrefix(e, key+"="); ok {
					return v
				}
			}
			if strings.HasPrefix(key, "MARS_") {
				return ""
			}
			return os.Getenv(key)
		},
		SyncAll: func() {}, // else marsadm syncs all filesystems of this machine
	}})
	return out.Bytes(), errs.Bytes(), code
}

// get reads a link of the node's tree, as `readlink` does.
func (n *node) get(path string) string {
	v, err := os.Readlink(filepath.Join(n.root(), path))
	if err != nil || v == symlinktree.Deleted {
		return ""
	}
	return v
}

// links returns links of the node's tree as `ls -l` shows them.
func (n *node) links(paths ...string) []link {
	list := make([]link, 0, len(paths))
	for _, p := range paths {
		v := cmp.Or(n.get(p), "(no such link)")
		list = append(list, link{n.name + ":/mars/" + p, v})
	}
	return list
}

// logTail returns the last lines of the daemon's log, for the report of a failure.
func (n *node) logTail(lines int) string {
	f, err := os.Open(n.logFile())
	if err != nil {
		return ""
	}
	defer f.Close()
	all, err := io.ReadAll(f)
	if err != nil {
		return ""
	}
	list := strings.Split(strings.TrimRight(string(all), "\n"), "\n")
	return strings.Join(list[max(0, len(list)-lines):], "\n")
}

// Addresses and ports of the nodes.
const (
	firstHost   = 11 // 127.0.0.11
	defaultPort = 7777
	pagePort    = 3 // added to the port of gossip
)

// addresses chooses one address for each node: the standard port, so that the
// commands are short, or another one if that is in use.
func addresses(count int) ([]string, error) {
	hosts := make([]string, count)
	for i := range hosts {
		hosts[i] = fmt.Sprintf("127.0.0.%d", firstHost+i)
	}
	if portsFree(hosts, defaultPort) {
		return hosts, nil
	}
	for port := 17777; port < 32768; port += pagePort + 1 {
		if portsFree(hosts, port) {
			for i := range hosts {
				hosts[i] = net.JoinHostPort(hosts[i], strconv.Itoa(port))
			}
			return hosts, nil
		}
	}
	return nil, errors.New("no free ports on 127.0.0.11 and the following addresses")
}

// portsFree reports whether the ports of gossip, data and page can be bound on all hosts.
func portsFree(hosts []string, port int) bool {
	for _, h := range hosts {
		for _, p := range []int{port, port + 1, port + pagePort} {
			addr := net.JoinHostPort(h, strconv.Itoa(p))
			l, err := net.Listen("tcp", addr)
			if err != nil {
				return false
			}
			l.Close()
			if p != port {
				continue
			}
			u, err := net.ListenPacket("udp", addr)
			if err != nil {
				return false
			}
			u.Close()
		}
	}
	return true
}
