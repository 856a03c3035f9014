package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// postgres is a PostgreSQL server on a mounted resource. It listens only on a socket beside its data directory.
type postgres struct {
	t                  testing.TB
	bin, data, sockets string
}

// startPostgres makes a file system and a database on r0 of the primary n.
func startPostgres(n *Node) *postgres {
	t := n.t
	t.Helper()
	bin, _ := exec.Command("pg_config", "--bindir").Output()
	dir := workDir(t) // the user postgres cannot enter the directory of a node
	p := &postgres{t: t, bin: strings.TrimSpace(string(bin)), data: dir + "/data", sockets: dir + "/sockets"}
	if _, err := os.Stat(p.bin + "/pg_amcheck"); err != nil {
		testutil.Missing(t, "postgresql")
	}
	n.Adm("attach-fuse", "r0")
	tool(t, "mkfs.ext4", "-q", n.Path("dev/r0"))
	tool(t, "mount", n.Path("dev/r0"), dir)
	t.Cleanup(func() { testutil.Unmount(t, dir) })
	tool(t, "install", "-d", "-o", "postgres", p.data, p.sockets)
	p.run("initdb", "--data-checksums", "--wal-segsize=1", "--no-locale")
	p.start()
	t.Cleanup(func() { p.run("pg_ctl", "-m", "immediate", "stop") })
	return p
}

func (p *postgres) start() {
	p.t.Helper()
	p.run("pg_ctl", "-l", p.data+"/server.log", "-t", "600", "-o", "-k "+p.sockets+" -c listen_addresses= -c shared_buffers=4MB -c max_wal_size=16MB", "start")
}

// command returns the arguments of runuser for a program of PostgreSQL.
func (p *postgres) command(program string, args ...string) []string {
	return append([]string{"-u", "postgres", "--", "env", "-C", "/", "PGDATA=" + p.data, "PGHOST=" + p.sockets, p.bin + "/" + program}, args...)
}

func (p *postgres) run(program string, args ...string) string {
	p.t.Helper()
	return strings.TrimSpace(tool(p.t, "runuser", p.command(program, args...)...))
}

func (p *postgres) query(sql string) string { p.t.Helper(); return p.run("psql", "-XAtq", "-c", sql) }

// countTransactions prints the number of transactions of pgbench if the tables agree about their sum.
const countTransactions = `select 'transactions ' || count(*) from pgbench_history
	having coalesce(sum(delta), 0) = all (select sum(abalance) from pgbench_accounts union select sum(bbalance) from pgbench_branches)`

// transactions returns the number in an output of countTransactions.
func transactions(t testing.TB, output string) int {
	t.Helper()
	m := regexp.MustCompile(`transactions (\d+)`).FindStringSubmatch(output)
	if m == nil {
		t.Fatalf("the tables of pgbench disagree: %s", output)
	}
	n, _ := strconv.Atoi(m[1])
	return n
}

// scriptOf returns the script that a page of the manual leaves to a test.
func scriptOf(t *testing.T, page, test string) string {
	t.Helper()
	found := regexp.MustCompile("(?s)" + test + " runs it -->\n```sh\n(.*?)```").FindSubmatch(readFile(t, "../docs/"+page))
	if found == nil {
		t.Fatalf("%s has no script for %s", page, test)
	}
	return string(found[1])
}

// TestSnapshotPostgreSQL: while pgbench runs on the primary, the script of docs/SNAPSHOTS.md starts PostgreSQL from a
// snapshot of the secondary. The database passes pg_amcheck and has the transactions that were replicated. As a negative
// control the script fails with a damaged index, and that damage stays in its snapshot.
func TestSnapshotPostgreSQL(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needBlockLayer(t, "runuser")
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	for _, n := range c.Nodes {
		n.restartWithDevices()
	}
	replicate(a, b, 256*mib)
	p := startPostgres(a)
	p.run("pgbench", "--initialize", "--quiet")
	p.query("create table constant as select generate_series(1, 1000) n; create index victim on constant (n)")
	p.query("checkpoint")
	victim := p.query("select pg_relation_filepath('victim')")
	more, stop := keepCalling(a, func() error {
		if out, err := try(t, "runuser", p.command("pgbench", "--no-vacuum", "--client=4", "--time=3")...); err != nil {
			return fmt.Errorf("pgbench: %w\n%s", err, out)
		}
		return nil
	})

	script := b.Path("rehearsal")
	writeFile(t, script, 0o700, scriptOf(t, "SNAPSHOTS.md", t.Name())+`pg psql -h "$dir/data" -XAt -c "`+countTransactions+`"`)
	repeat(t, 2, func(int) {
		more()
		committed := transactions(t, p.query(countTransactions))
		a.Adm("consistent", "r0", "--", "true") // moves the position of hosta past these transactions
		replicates(a, b, "r0")
		out := b.Adm("rehearse", "r0", "--", script)
		if found := transactions(t, out); committed == 0 || found < committed || !strings.Contains(out, "automatic recovery in progress") {
			t.Errorf("the snapshot has %d transactions, want at least %d after a recovery:\n%s", found, committed, out)
		} else {
			t.Logf("%d transactions before the rehearsal, %d in it", committed, found)
		}
	})

	const damage = `mount "$MARS_DEVICE" "$1" && dd if=/dev/urandom of="$1/data/$2" bs=8k seek=1 count=1 conv=notrunc; umount "$1"; exec "$3"`
	if out, said, code := b.Try("rehearse", "r0", "--", "sh", "-c", damage, "-", t.TempDir(), victim, script); code == 0 || !strings.Contains(out+said, "victim") {
		t.Errorf("a rehearsal with a damaged index: exit code %d, want an error of pg_amcheck: %s%s", code, out, said)
	}
	b.Adm("rehearse", "r0", "--", script)
	stop()
	p.run("pg_amcheck", "--all", "--install-missing")
	b.hasNoSnapshots()
}
