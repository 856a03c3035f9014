package volumes

import (
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// The sizes of the disks for the data and for the WAL of PostgreSQL, and the rates of the line: during the load, and just
// before the kill, when the secondary has to lag on a machine of any speed.
const (
	pgDataSize = 128 * rig.MiB
	pgWALSize  = 96 * rig.MiB
	pgLine     = "16mbit"
	pgSlowLine = "2mbit"
)

// twoDiskPostgres is a PostgreSQL server with its data and its WAL on two devices. It runs on one node at a time.
type twoDiskPostgres struct {
	postgres.Server
	dir     string    // has the mount points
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

// newPostgresPair returns two nodes with a line that can be throttled, and a server for these devices.
func newPostgresPair(t *testing.T, data, wal string) (c *rig.Cluster, p *twoDiskPostgres) {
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
	c = rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	for _, n := range c.Nodes {
		n.RestartWithDevices()
	}
	dir := rig.WorkDir(t) // the user postgres cannot enter the directory of a node
	p = &twoDiskPostgres{
		Server: postgres.Server{T: t, Bin: bin, Data: dir + "/data/pg", Sockets: dir + "/sockets"},
		dir:    dir, devices: [2]string{data, wal}, owner: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)},
	}
	rig.Tool(t, "install", "-d", "-o", "postgres", dir, p.Sockets, dir+"/data", dir+"/wal")
	rig.WriteFile(t, dir+"/checkpoint.sql", 0o644, "checkpoint;\n")
	t.Cleanup(func() {
		p.abort()
		for _, n := range c.Nodes {
			if !n.Running() {
				n.Start() // it removes the devices that were left by the kill
			}
		}
	})
	return c, p
}

// create makes the file systems and the tables of pgbench on the primary n, and leaves the server running.
func (p *twoDiskPostgres) create(n *rig.Node) {
	p.T.Helper()
	for _, name := range p.devices {
		rig.Tool(p.T, rig.Ext4.Mkfs[0], append(rig.Ext4.Mkfs[1:len(rig.Ext4.Mkfs):len(rig.Ext4.Mkfs)], "-b", "4096", "-m", "0", n.Path("dev/"+name))...)
	}
	p.mount(n)
	rig.Tool(p.T, "install", "-d", "-o", "postgres", p.Data, p.dir+"/wal/pg")
	p.Run("initdb", "--data-checksums", "--wal-segsize=1", "--no-locale", "--no-sync", "--waldir", p.dir+"/wal/pg")
	rig.Tool(p.T, "sync", "-f", p.dir+"/data", p.dir+"/wal")
	p.mustServe()
	p.Run("pgbench", "--initialize", "--quiet")
	p.Query("create extension amcheck")
	p.Query("checkpoint")
}

func (p *twoDiskPostgres) mount(n *rig.Node) {
	p.T.Helper()
	for i, name := range p.devices {
		point := p.dir + "/" + pgMounts[i]
		rig.Tool(p.T, "mount", "-t", "ext4", n.Path("dev/"+name), point)
		p.mounted = append(p.mounted, point)
	}
}

// spawn starts a program as a child of the test, because pg_ctl could not read the process ID from a dead device.
func (p *twoDiskPostgres) spawn(program string, args ...string) *pgProcess {
	p.T.Helper()
	x := &pgProcess{exec.Command(p.Bin+"/"+program, args...), p.dir + "/" + program + ".log", make(chan struct{})}
	log, err := os.Create(x.log)
	if err != nil {
		p.T.Fatal(err)
	}
	defer log.Close()
	x.cmd.Dir, x.cmd.Env, x.cmd.Stdout, x.cmd.Stderr = "/", []string{"PGDATA=" + p.Data, "PGHOST=" + p.Sockets}, log, log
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
func (p *twoDiskPostgres) serve() bool {
	p.T.Helper()
	_ = os.Remove(p.Data + "/postmaster.pid") // another process can have that ID by now
	p.server = p.spawn("postgres", "-k", p.Sockets, "-c", "listen_addresses=", "-c", "shared_buffers=4MB", "-c", "max_wal_size=16MB",
		"-c", "min_wal_size=4MB", "-c", "restart_after_crash=off", "-c", "recovery_init_sync_method=syncfs")
	testutil.WaitFor(p.T, rig.WaitLimit, "PostgreSQL has recovered, or has ended", func() bool {
		return p.server.ended() || strings.Contains(p.serverLog(), "ready to accept connections")
	})
	return !p.server.ended()
}

func (p *twoDiskPostgres) mustServe() {
	p.T.Helper()
	if !p.serve() {
		p.T.Fatalf("PostgreSQL does not start:\n%s", p.serverLog())
	}
}

func (p *twoDiskPostgres) serverLog() string { return string(rig.ReadFile(p.T, p.server.log)) }

// startLoad runs pgbench until abort. Its checkpoints make the data depend on recent parts of the WAL.
func (p *twoDiskPostgres) startLoad() {
	p.load = p.spawn("pgbench", "--no-vacuum", "--client=4", "--time=3600", "--rate=200", "--builtin=tpcb-like@50", "--file="+p.dir+"/checkpoint.sql@1")
}

// commit waits until the load has committed n more transactions, and returns the number of all.
func (p *twoDiskPostgres) commit(n int) (count int) {
	p.T.Helper()
	first := -1
	testutil.WaitFor(p.T, rig.WaitLimit, "pgbench makes progress", func() bool {
		if p.load.ended() {
			p.T.Fatalf("pgbench has ended:\n%s%s", rig.ReadFile(p.T, p.load.log), p.serverLog())
		}
		if count = postgres.Transactions(p.T, p.Query("select 'transactions ' || count(*) from pgbench_history")); first < 0 {
			first = count
		}
		return count >= first+n
	})
	return count
}

// abort ends the load and the server without a checkpoint, and unmounts the devices.
func (p *twoDiskPostgres) abort() {
	p.T.Helper()
	for _, x := range []*pgProcess{p.load, p.server} {
		if x != nil {
			_ = x.cmd.Process.Signal(syscall.SIGQUIT) // it can have ended
			testutil.WaitFor(p.T, rig.WaitLimit, x.cmd.Path+" has ended", x.ended)
		}
	}
	for _, point := range p.mounted {
		testutil.Unmount(p.T, point)
	}
	p.load, p.server, p.mounted = nil, nil, nil
}

// recoverOn starts the server on the new primary n, and checks the database. It returns the number of transactions, or
// what is wrong.
func (p *twoDiskPostgres) recoverOn(n *rig.Node) (count int, damage string) {
	p.T.Helper()
	if p.mount(n); !p.serve() {
		return 0, "PostgreSQL does not start:\n" + p.serverLog()
	}
	if !strings.Contains(p.serverLog(), "automatic recovery in progress") {
		p.T.Fatalf("PostgreSQL was not interrupted:\n%s", p.serverLog())
	}
	if out, err := rig.TryTool(p.T, "runuser", p.Command("pg_amcheck", "--heapallindexed", "--parent-check", "postgres")...); err != nil || out != "" {
		return 0, "pg_amcheck fails:\n" + out
	}
	out, _ := rig.TryTool(p.T, "runuser", p.Command("psql", "-XAtq", "-c", postgres.CountTransactions)...)
	if !strings.HasPrefix(out, "transactions ") {
		return 0, "the balances of pgbench disagree:\n" + out
	}
	return postgres.Transactions(p.T, out), ""
}

// TestVolumesPostgreSQL: PostgreSQL has its data and its WAL on two volumes of one resource. The primary is killed while
// pgbench writes more than the line carries. After each failover the database recovers, passes pg_amcheck, and has
// consistent balances and all transactions that were replicated.
func TestVolumesPostgreSQL(t *testing.T) {
	failovers := testutil.ByTier(0, 4, 20)
	c, p := newPostgresPair(t, "db", "db.wal")
	a, b, rng := c.Nodes[0], c.Nodes[1], rig.Seeded(t)
	a.Adm("create-resource", "db", a.Disk("data", pgDataSize))
	a.Adm("wait-resource", "db", "is-device")
	a.Adm("add-volume", "db", "wal", a.Disk("wal", pgWALSize))
	a.Adm("attach-fuse", "db")
	p.create(a)
	b.Adm("join-resource", "db", b.Disk("data", pgDataSize), "wal="+b.Disk("wal", pgWALSize))
	b.Adm("attach-fuse", "db")
	lossy := 0
	rounds := rig.Repeat(t, failovers, func(i int) {
		b.WaitFor("is consistent", func() bool { return b.View("is-consistent", "db") == "1" })
		c.Rate(b, pgLine)
		p.startLoad()
		replicated := p.commit(20)
		a.Adm("consistent", "db", "--", "true") // moves the position of the primary past these transactions
		rig.Replicates(a, b, "db")
		c.Rate(b, pgSlowLine)
		committed := p.commit(20 + rng.IntN(100))
		a.Kill()
		c.Isolate(a) // its kernel would still send what it has queued
		p.abort()

		b.Failover("", "db", "--force")
		found, damage := p.recoverOn(b)
		if damage != "" || found < replicated {
			t.Fatalf("failover %d: %d transactions, want at least %d; %s", i+1, found, replicated, damage)
		}
		t.Logf("failover %d to %s: %d of at least %d transactions", i+1, b.Name, found, committed)
		if found < committed {
			lossy++
		}
		c.Heal()
		c.Rate(b, "")
		a.Start()
		a.WaitFor("knows the new primary", func() bool { return a.View("get-primary", "db") == b.Name })
		a.Adm("invalidate", "db", "--force")
		a, b = b, a
	})
	if lossy < rounds/2 {
		t.Errorf("only %d of %d failovers have lost transactions: the line is too fast for this test", lossy, rounds)
	}
}

// TestRehearsalOfVolumes: the script of docs/DATABASES.md starts a copy of a database beside the real one, and leaves
// the real WAL alone. The script for one volume refuses that database.
func TestRehearsalOfVolumes(t *testing.T) {
	c, p := newPostgresPair(t, "db", "db.wal")
	a := c.Nodes[0]
	a.Adm("create-resource", "db", a.Disk("data", pgDataSize))
	a.Adm("add-volume", "db", "wal", a.Disk("wal", pgWALSize))
	a.Adm("attach-fuse", "db")
	p.create(a)
	const onlyInCopy = "only_in_the_copy"
	paths := strings.NewReplacer("/srv/db/data", p.Data, "/srv/db", p.dir+"/data", "/srv/wal", p.dir+"/wal", "$dir/data", "$dir/pg")
	script := a.Path("rehearsal")
	rig.WriteFile(t, script, 0o700, paths.Replace(postgres.ScriptOf(t, "DATABASES.md", t.Name()))+
		`pg psql -h $data -Xc "create table `+onlyInCopy+` (n int)"; grep -rl `+onlyInCopy+" $data/pg_wal/")
	a.Adm("rehearse", "db", "--", "unshare", "-m", "-i", script)
	if files, _ := rig.TryTool(t, "grep", "-rl", onlyInCopy, p.dir+"/wal"); files != "" {
		t.Errorf("the copy has written to %s", files)
	}
	rig.WriteFile(t, script, 0o700, paths.Replace(postgres.ScriptOf(t, "SNAPSHOTS.md", "TestSnapshotPostgreSQL")))
	rig.WantSaid(a, 1, "these links can lead to the real database", "rehearse", "db", "--", script)
	p.Query("checkpoint")
}

// TestSeparateResourcesPostgreSQL is the negative control of TestVolumesPostgreSQL: data and WAL are two resources, and
// that of the WAL lags. The database does not survive the first failover.
func TestSeparateResourcesPostgreSQL(t *testing.T) {
	c, p := newPostgresPair(t, "db", "wal")
	a, b := c.Nodes[0], c.Nodes[1]
	sizes := map[string]int64{"db": pgDataSize, "wal": pgWALSize}
	for res, size := range sizes {
		a.Adm("create-resource", res, a.Disk(res, size))
		a.Adm("attach-fuse", res)
	}
	p.create(a)
	for res, size := range sizes {
		b.Adm("join-resource", res, b.Disk(res, size))
		b.Adm("attach-fuse", res)
		b.WaitFor("is consistent", func() bool { return b.View("is-consistent", res) == "1" })
	}
	c.Rate(b, pgLine)
	p.startLoad()
	p.commit(20)
	b.Adm("pause-fetch", "wal")
	p.commit(20)
	p.Query("checkpoint")
	a.Adm("consistent", "db", "--", "true")
	rig.Replicates(a, b, "db")
	a.Kill()
	c.Isolate(a)
	p.abort()

	b.Adm("resume-fetch", "wal")
	for res := range sizes {
		b.Failover("", res, "--force")
	}
	_, damage := p.recoverOn(b)
	if damage == "" {
		t.Fatal("the database is sound, although its WAL is older than its data")
	}
	t.Log(damage)
}
