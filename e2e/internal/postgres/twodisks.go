//go:build e2e

package postgres

import (
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// The sizes of the disks for the data and for the WAL.
const (
	DataSize = 128 * rig.MiB
	WALSize  = 96 * rig.MiB
)

// TwoDisks is a PostgreSQL server with its data and its WAL on two devices. It runs on one node at a time.
type TwoDisks struct {
	Server
	Dir     string    // has the mount points
	Rate    int       // transactions a second of the next StartLoad
	devices [2]string // names, in the order of pgMounts
	owner   *syscall.Credential

	mounted      []string
	server, load *pgProcess // nil: it does not run
}

// pgMounts are the names of the mount points.
var pgMounts = [2]string{"data", "wal"}

// pgProcess is a running program of PostgreSQL.
type pgProcess struct {
	cmd  *exec.Cmd
	log  string // file with its output
	done chan struct{}
}

func (x *pgProcess) ended() bool {
	select {
	case <-x.done:
		return true
	default:
		return false
	}
}

// NewPair is NewCluster for two nodes with rig.FastArgs.
func NewPair(t *testing.T, data, wal string, options ...rig.Option) (*rig.Cluster, *TwoDisks) {
	return NewCluster(t, 2, data, wal, append(options, rig.WithArgs(rig.FastArgs...))...)
}

// NewCluster starts a long test. It returns the nodes, and a server for these devices.
func NewCluster(t *testing.T, nodes int, data, wal string, options ...rig.Option) (c *rig.Cluster, p *TwoDisks) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "runuser", "pg_config")
	bin := strings.TrimSpace(rig.Tool(t, "pg_config", "--bindir"))
	account, err := user.Lookup("postgres")
	if _, missing := os.Stat(bin + "/pg_amcheck"); err != nil || missing != nil {
		testutil.Missing(t, "postgresql")
	}
	uid, _ := strconv.Atoi(account.Uid)
	gid, _ := strconv.Atoi(account.Gid)
	c = rig.NewCluster(t, nodes, options...)
	for _, n := range c.Nodes {
		n.RestartWithDevices()
	}
	dir := rig.WorkDir(t) // the user postgres cannot enter the directory of a node
	p = &TwoDisks{
		Server: Server{T: t, Bin: bin, Data: dir + "/data/pg", Sockets: dir + "/sockets"},
		Dir:    dir, Rate: 200, devices: [2]string{data, wal}, owner: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)},
	}
	rig.Tool(t, "install", "-d", "-o", "postgres", dir, p.Sockets, dir+"/data", dir+"/wal")
	rig.WriteFile(t, dir+"/checkpoint.sql", 0o644, "checkpoint;\n")
	t.Cleanup(func() {
		p.Abort()
		for _, n := range c.Nodes {
			if !n.Running() {
				n.Start() // it removes the devices that were left by the kill
			}
		}
	})
	return c, p
}

// Create makes the file systems and the tables of pgbench on the primary n, and leaves the server running.
func (p *TwoDisks) Create(n *rig.Node) {
	p.T.Helper()
	for _, name := range p.devices {
		rig.Tool(p.T, rig.Ext4.Mkfs[0], append(rig.Ext4.Mkfs[1:len(rig.Ext4.Mkfs):len(rig.Ext4.Mkfs)], "-b", "4096", "-m", "0", n.Path("dev/"+name))...)
	}
	p.mount(n)
	rig.Tool(p.T, "install", "-d", "-o", "postgres", p.Data, p.Dir+"/wal/pg")
	p.Run("initdb", "--data-checksums", "--wal-segsize=1", "--no-locale", "--no-sync", "--waldir", p.Dir+"/wal/pg")
	rig.Tool(p.T, "sync", "-f", p.Dir+"/data", p.Dir+"/wal")
	p.mustServe()
	p.Run("pgbench", "--initialize", "--quiet")
	p.Query("create extension amcheck")
	p.Query("checkpoint")
}

func (p *TwoDisks) mount(n *rig.Node) {
	p.T.Helper()
	for i, name := range p.devices {
		point := p.Dir + "/" + pgMounts[i]
		rig.Tool(p.T, "mount", "-t", "ext4", n.Path("dev/"+name), point)
		p.mounted = append(p.mounted, point)
	}
}

// spawn starts a program as a child of the test, because pg_ctl could not read the process ID from a dead device.
func (p *TwoDisks) spawn(program string, args ...string) *pgProcess {
	p.T.Helper()
	x := &pgProcess{exec.Command(p.Bin+"/"+program, args...), p.Dir + "/" + program + ".log", make(chan struct{})}
	log, err := os.Create(x.log)
	if err != nil {
		p.T.Fatal(err)
	}
	defer log.Close()
	x.cmd.Dir = "/"
	x.cmd.Env = []string{"PGDATA=" + p.Data, "PGHOST=" + p.Sockets}
	x.cmd.Stdout = log
	x.cmd.Stderr = log
	x.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.owner}
	if err := x.cmd.Start(); err != nil {
		p.T.Fatal(err)
	}
	go func() {
		defer close(x.done)
		_ = x.cmd.Wait() // its log has the reason
	}()
	return x
}

// serve starts the server, and reports whether it accepts clients. Otherwise it has ended.
func (p *TwoDisks) serve() bool {
	p.T.Helper()
	_ = os.Remove(p.Data + "/postmaster.pid") // another process can have that ID by now
	p.server = p.spawn("postgres", "-k", p.Sockets, "-c", "listen_addresses=", "-c", "shared_buffers=4MB", "-c", "max_wal_size=16MB",
		"-c", "min_wal_size=4MB", "-c", "restart_after_crash=off", "-c", "recovery_init_sync_method=syncfs")
	testutil.WaitFor(p.T, rig.WaitLimit, "PostgreSQL has recovered, or has ended", func() bool {
		return p.server.ended() || strings.Contains(p.serverLog(), "ready to accept connections")
	})
	return !p.server.ended()
}

func (p *TwoDisks) mustServe() {
	p.T.Helper()
	if !p.serve() {
		p.T.Fatalf("PostgreSQL does not start:\n%s", p.serverLog())
	}
}

func (p *TwoDisks) serverLog() string { return string(rig.ReadFile(p.T, p.server.log)) }

// StartLoad runs pgbench until Abort. Its checkpoints make the data depend on recent parts of the WAL.
func (p *TwoDisks) StartLoad() {
	p.load = p.spawn("pgbench", "--no-vacuum", "--client=4", "--time=3600", "--rate="+strconv.Itoa(p.Rate),
		"--builtin=tpcb-like@50", "--file="+p.Dir+"/checkpoint.sql@1")
}

// Commit waits until the load has committed n more transactions, and returns the number of all.
func (p *TwoDisks) Commit(n int) (count int) {
	p.T.Helper()
	first := -1
	testutil.WaitFor(p.T, rig.WaitLimit, "pgbench makes progress", func() bool {
		if p.load.ended() {
			p.T.Fatalf("pgbench has ended:\n%s%s", rig.ReadFile(p.T, p.load.log), p.serverLog())
		}
		count = Transactions(p.T, p.Query("select 'transactions ' || count(*) from pgbench_history"))
		if first < 0 {
			first = count
		}
		return count >= first+n
	})
	return count
}

// WantNoTrouble fails the test if the server or pgbench has logged a warning or an error.
func (p *TwoDisks) WantNoTrouble() {
	p.T.Helper()
	trouble := regexp.MustCompile(`(?i)(warning|error|fatal|panic):`)
	for _, program := range []string{"postgres", "pgbench"} {
		if log := rig.ReadFile(p.T, p.Dir+"/"+program+".log"); trouble.Match(log) {
			p.T.Errorf("%s reports an error:\n%s", program, log)
		}
	}
}

// Abort ends the load and the server without a checkpoint, and unmounts the devices.
func (p *TwoDisks) Abort() {
	p.T.Helper()
	for _, x := range []*pgProcess{p.load, p.server} {
		if x != nil {
			_ = x.cmd.Process.Signal(syscall.SIGQUIT) // it may have ended
			testutil.WaitFor(p.T, rig.WaitLimit, x.cmd.Path+" has ended", x.ended)
		}
	}
	for _, point := range p.mounted {
		testutil.Unmount(p.T, point)
	}
	p.load = nil
	p.server = nil
	p.mounted = nil
}

// RecoverOn starts the server on the new primary n, and checks the database. It returns the number of transactions, or
// what is wrong.
func (p *TwoDisks) RecoverOn(n *rig.Node) (count int, damage string) {
	p.T.Helper()
	p.mount(n)
	if !p.serve() {
		return 0, "PostgreSQL does not start:\n" + p.serverLog()
	}
	if !strings.Contains(p.serverLog(), "automatic recovery in progress") {
		p.T.Fatalf("PostgreSQL was not interrupted:\n%s", p.serverLog())
	}
	if out, err := rig.TryTool(p.T, "runuser", p.Command("pg_amcheck", "--heapallindexed", "--parent-check", "postgres")...); err != nil || out != "" {
		return 0, "pg_amcheck fails:\n" + out
	}
	out, _ := rig.TryTool(p.T, "runuser", p.Command("psql", "-XAtq", "-c", CountTransactions)...)
	if !strings.HasPrefix(out, "transactions ") {
		return 0, "the balances of pgbench disagree:\n" + out
	}
	return Transactions(p.T, out), ""
}
