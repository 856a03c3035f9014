//go:build e2e

package pitr

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// startPostgres makes a file system and a database on r0 of the primary n.
func startPostgres(n *rig.Node) *postgres.Server {
	t := n.T
	t.Helper()
	bin, _ := exec.Command("pg_config", "--bindir").Output()
	dir := rig.WorkDir(t) // the user postgres cannot enter the directory of a node
	p := &postgres.Server{T: t, Bin: strings.TrimSpace(string(bin)), Data: dir + "/data", Sockets: dir + "/sockets"}
	if _, err := os.Stat(p.Bin + "/pg_amcheck"); err != nil {
		testutil.Missing(t, "postgresql")
	}
	n.Adm("attach-fuse", "r0")
	rig.Tool(t, "mkfs.ext4", "-q", n.Path("dev/r0"))
	rig.Tool(t, "mount", n.Path("dev/r0"), dir)
	t.Cleanup(func() { testutil.Unmount(t, dir) })
	rig.Tool(t, "install", "-d", "-o", "postgres", p.Data, p.Sockets)
	p.Run("initdb", "--data-checksums", "--wal-segsize=1", "--no-locale")
	start(p)
	t.Cleanup(func() { p.Run("pg_ctl", "-m", "immediate", "stop") })
	return p
}

func start(p *postgres.Server) {
	p.T.Helper()
	p.Run("pg_ctl", "-l", p.Data+"/server.log", "-t", "600", "-o", "-k "+p.Sockets+" -c listen_addresses= -c shared_buffers=4MB -c max_wal_size=16MB", "start")
}

// TestSnapshotPostgreSQL: while pgbench runs on the primary, the shipped script starts PostgreSQL from a
// snapshot of the secondary. The database passes pg_amcheck and has the transactions that were replicated. As a negative
// control the script fails with a damaged index, and that damage stays in its snapshot.
func TestSnapshotPostgreSQL(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "runuser")
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	for _, n := range c.Nodes {
		n.RestartWithDevices()
	}
	rig.Replicate(a, b, 256*rig.MiB)
	p := startPostgres(a)
	p.Run("pgbench", "--initialize", "--quiet")
	p.Query("create table constant as select generate_series(1, 1000) n; create index victim on constant (n)")
	p.Query("checkpoint")
	victim := p.Query("select pg_relation_filepath('victim')")
	more, stop := rig.KeepCalling(a, func() error {
		if out, err := rig.TryTool(t, "runuser", p.Command("pgbench", "--no-vacuum", "--client=4", "--time=3")...); err != nil {
			return fmt.Errorf("pgbench: %w\n%s", err, out)
		}
		return nil
	})

	script, dir := postgres.SnapshotScript(t), filepath.Dir(p.Data)
	const count = `cat "$PGDATA/snapshot.log" && pg_amcheck --all --install-missing --heapallindexed && psql -XAtc "$0"`
	rig.Repeat(t, 2, func(int) {
		more()
		committed := postgres.Transactions(t, p.Query(postgres.CountTransactions))
		a.Adm("consistent", "r0", "--", "true") // moves the position of hosta past these transactions
		rig.Replicates(a, b, "r0")
		out := b.Adm("rehearse", "r0", "--", script, p.Data, dir, "--", "sh", "-c", count, postgres.CountTransactions)
		if found := postgres.Transactions(t, out); committed == 0 || found < committed || !strings.Contains(out, "automatic recovery in progress") {
			t.Errorf("the snapshot has %d transactions, want at least %d after a recovery:\n%s", found, committed, out)
		} else {
			t.Logf("%d transactions before the rehearsal, %d in it", committed, found)
		}
	})

	const damage = `mount "$MARS_DEVICE" "$1" && dd if=/dev/urandom of="$1/data/$2" bs=8k seek=1 count=1 conv=notrunc; umount "$1"; shift 2; exec "$@"`
	if out, said, code := b.Try("rehearse", "r0", "--", "sh", "-c", damage, "-", t.TempDir(), victim, script, p.Data, dir); code == 0 || !strings.Contains(out+said, "victim") {
		t.Errorf("a rehearsal with a damaged index: exit code %d, want an error of pg_amcheck: %s%s", code, out, said)
	}
	b.Adm("rehearse", "r0", "--", script, p.Data, dir)
	stop()
	p.Run("pg_amcheck", "--all", "--install-missing")
	hasNoSnapshots(b)
}
