package e2e

import (
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// The sizes of the disks for the data and for the WAL of PostgreSQL, and the rates of the line: during the load, and just
// before the kill, when the secondary has to lag on a machine of any speed.
const (
	pgDataSize = 128 * mib
	pgWALSize  = 96 * mib
	pgLine     = "16mbit"
	pgSlowLine = "2mbit"
)

// twoDiskPostgres is a PostgreSQL server with its data and its WAL on two devices. It runs on one node at a time.
type twoDiskPostgres struct {
	postgres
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
func newPostgresPair(t *testing.T, data, wal string) (c *Cluster, p *twoDiskPostgres) {
	testutil.Long(t)
	t.Parallel()
	needBlockLayer(t, "runuser", "pg_config")
	bin := strings.TrimSpace(tool(t, "pg_config", "--bindir"))
	account, err := user.Lookup("postgres")
	if _, missing := os.Stat(bin + "/pg_amcheck"); err != nil || missing != nil {
		testutil.Missing(t, "postgresql")
	}
	uid, _ := strconv.Atoi(account.Uid)
	gid, _ := strconv.Atoi(account.Gid)
	c = NewCluster(t, 2, WithNetwork(), WithArgs(fastArgs...))
	for _, n := range c.Nodes {
		n.restartWithDevices()
	}
	dir := workDir(t) // the user postgres cannot enter the directory of a node
	p = &twoDiskPostgres{
		postgres: postgres{t: t, bin: bin, data: dir + "/data/pg", sockets: dir + "/sockets"},
		dir:      dir, devices: [2]string{data, wal}, owner: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)},
	}
	tool(t, "install", "-d", "-o", "postgres", dir, p.sockets, dir+"/data", dir+"/wal")
	writeFile(t, dir+"/checkpoint.sql", 0o644, "checkpoint;\n")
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
func (p *twoDiskPostgres) create(n *Node) {
	p.t.Helper()
	for _, name := range p.devices {
		tool(p.t, ext4.mkfs[0], append(ext4.mkfs[1:len(ext4.mkfs):len(ext4.mkfs)], "-b", "4096", "-m", "0", n.Path("dev/"+name))...)
	}
	p.mount(n)
	tool(p.t, "install", "-d", "-o", "postgres", p.data, p.dir+"/wal/pg")
	p.run("initdb", "--data-checksums", "--wal-segsize=1", "--no-locale", "--no-sync", "--waldir", p.dir+"/wal/pg")
	tool(p.t, "sync", "-f", p.dir+"/data", p.dir+"/wal")
	p.mustServe()
	p.run("pgbench", "--initialize", "--quiet")
	p.query("create extension amcheck")
	p.query("checkpoint")
}

func (p *twoDiskPostgres) mount(n *Node) {
	p.t.Helper()
	for i, name := range p.devices {
		point := p.dir + "/" + pgMounts[i]
		tool(p.t, "mount", "-t", "ext4", n.Path("dev/"+name), point)
		p.mounted = append(p.mounted, point)
	}
}

// spawn starts a program as a child of the test, because pg_ctl could not read the process ID from a dead device.
func (p *twoDiskPostgres) spawn(program string, args ...string) *pgProcess {
	p.t.Helper()
	x := &pgProcess{exec.Command(p.bin+"/"+program, args...), p.dir + "/" + program + ".log", make(chan struct{})}
	log, err := os.Create(x.log)
	if err != nil {
		p.t.Fatal(err)
	}
	defer log.Close()
	x.cmd.Dir, x.cmd.Env, x.cmd.Stdout, x.cmd.Stderr = "/", []string{"PGDATA=" + p.data, "PGHOST=" + p.sockets}, log, log
	x.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.owner}
	if err := x.cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	go func() {
		defer close(x.done)
		_ = x.cmd.Wait() // its log has the reason
	}()
	return x
}

// serve starts the server, and reports whether it accepts clients. Otherwise it has ended.
func (p *twoDiskPostgres) serve() bool {
	p.t.Helper()
	_ = os.Remove(p.data + "/postmaster.pid") // another process can have that ID by now
	p.server = p.spawn("postgres", "-k", p.sockets, "-c", "listen_addresses=", "-c", "shared_buffers=4MB", "-c", "max_wal_size=16MB",
		"-c", "min_wal_size=4MB", "-c", "restart_after_crash=off", "-c", "recovery_init_sync_method=syncfs")
	testutil.WaitFor(p.t, waitLimit, "PostgreSQL has recovered, or has ended", func() bool {
		return p.server.ended() || strings.Contains(p.serverLog(), "ready to accept connections")
	})
	return !p.server.ended()
}

func (p *twoDiskPostgres) mustServe() {
	p.t.Helper()
	if !p.serve() {
		p.t.Fatalf("PostgreSQL does not start:\n%s", p.serverLog())
	}
}

func (p *twoDiskPostgres) serverLog() string { return string(readFile(p.t, p.server.log)) }

// startLoad runs pgbench until abort. Its checkpoints make the data depend on recent parts of the WAL.
func (p *twoDiskPostgres) startLoad() {
	p.load = p.spawn("pgbench", "--no-vacuum", "--client=4", "--time=3600", "--rate=200", "--builtin=tpcb-like@50", "--file="+p.dir+"/checkpoint.sql@1")
}

// commit waits until the load has committed n more transactions, and returns the number of all.
func (p *twoDiskPostgres) commit(n int) (count int) {
	p.t.Helper()
	first := -1
	testutil.WaitFor(p.t, waitLimit, "pgbench makes progress", func() bool {
		if p.load.ended() {
			p.t.Fatalf("pgbench has ended:\n%s%s", readFile(p.t, p.load.log), p.serverLog())
		}
		if count = transactions(p.t, p.query("select 'transactions ' || count(*) from pgbench_history")); first < 0 {
			first = count
		}
		return count >= first+n
	})
	return count
}

// abort ends the load and the server without a checkpoint, and unmounts the devices.
func (p *twoDiskPostgres) abort() {
	p.t.Helper()
	for _, x := range []*pgProcess{p.load, p.server} {
		if x != nil {
			_ = x.cmd.Process.Signal(syscall.SIGQUIT) // it can have ended
			testutil.WaitFor(p.t, waitLimit, x.cmd.Path+" has ended", x.ended)
		}
	}
	for _, point := range p.mounted {
		testutil.Unmount(p.t, point)
	}
	p.load, p.server, p.mounted = nil, nil, nil
}

// recoverOn starts the server on the new primary n, and checks the database. It returns the number of transactions, or
// what is wrong.
func (p *twoDiskPostgres) recoverOn(n *Node) (count int, damage string) {
	p.t.Helper()
	if p.mount(n); !p.serve() {
		return 0, "PostgreSQL does not start:\n" + p.serverLog()
	}
	if !strings.Contains(p.serverLog(), "automatic recovery in progress") {
		p.t.Fatalf("PostgreSQL was not interrupted:\n%s", p.serverLog())
	}
	if out, err := try(p.t, "runuser", p.command("pg_amcheck", "--heapallindexed", "--parent-check", "postgres")...); err != nil || out != "" {
		return 0, "pg_amcheck fails:\n" + out
	}
	out, _ := try(p.t, "runuser", p.command("psql", "-XAtq", "-c", countTransactions)...)
	if !strings.HasPrefix(out, "transactions ") {
		return 0, "the balances of pgbench disagree:\n" + out
	}
	return transactions(p.t, out), ""
}

// TestVolumesPostgreSQL: PostgreSQL has its data and its WAL on two volumes of one resource. The primary is killed while
// pgbench writes more than the line carries. After each failover the database recovers, passes pg_amcheck, and has
// consistent balances and all transactions that were replicated.
func TestVolumesPostgreSQL(t *testing.T) {
	failovers := testutil.ByTier(0, 4, 20)
	c, p := newPostgresPair(t, "db", "db.wal")
	a, b, rng := c.Nodes[0], c.Nodes[1], seeded(t)
	a.Adm("create-resource", "db", a.Disk("data", pgDataSize))
	a.Adm("wait-resource", "db", "is-device")
	a.Adm("add-volume", "db", "wal", a.Disk("wal", pgWALSize))
	a.Adm("attach-fuse", "db")
	p.create(a)
	b.Adm("join-resource", "db", b.Disk("data", pgDataSize), "wal="+b.Disk("wal", pgWALSize))
	b.Adm("attach-fuse", "db")
	lossy := 0
	rounds := repeat(t, failovers, func(i int) {
		b.WaitFor("is consistent", func() bool { return b.View("is-consistent", "db") == "1" })
		c.Rate(b, pgLine)
		p.startLoad()
		replicated := p.commit(20)
		a.Adm("consistent", "db", "--", "true") // moves the position of the primary past these transactions
		replicates(a, b, "db")
		c.Rate(b, pgSlowLine)
		committed := p.commit(20 + rng.IntN(100))
		a.Kill()
		c.Isolate(a) // its kernel would still send what it has queued
		p.abort()

		b.failover("", "db", "--force")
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
	paths := strings.NewReplacer("/srv/db/data", p.data, "/srv/db", p.dir+"/data", "/srv/wal", p.dir+"/wal", "$dir/data", "$dir/pg")
	script := a.Path("rehearsal")
	writeFile(t, script, 0o700, paths.Replace(scriptOf(t, "DATABASES.md", t.Name()))+
		`pg psql -h $data -Xc "create table `+onlyInCopy+` (n int)"; grep -rl `+onlyInCopy+" $data/pg_wal/")
	a.Adm("rehearse", "db", "--", "unshare", "-m", "-i", script)
	if files, _ := try(t, "grep", "-rl", onlyInCopy, p.dir+"/wal"); files != "" {
		t.Errorf("the copy has written to %s", files)
	}
	writeFile(t, script, 0o700, paths.Replace(scriptOf(t, "SNAPSHOTS.md", "TestSnapshotPostgreSQL")))
	wantSaid(a, 1, "these links can lead to the real database", "rehearse", "db", "--", script)
	p.query("checkpoint")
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
	p.query("checkpoint")
	a.Adm("consistent", "db", "--", "true")
	replicates(a, b, "db")
	a.Kill()
	c.Isolate(a)
	p.abort()

	b.Adm("resume-fetch", "wal")
	for res := range sizes {
		b.failover("", res, "--force")
	}
	_, damage := p.recoverOn(b)
	if damage == "" {
		t.Fatal("the database is sound, although its WAL is older than its data")
	}
	t.Log(damage)
}
