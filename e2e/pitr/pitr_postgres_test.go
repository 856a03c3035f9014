//go:build e2e

package pitr

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestPITRPostgreSQL: a table is dropped while pgbench runs. bisect on a secondary finds the moment, the snapshot before
// it has every row that was committed, and after a rewind all three members are equal and the database has the table.
func TestPITRPostgreSQL(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "runuser")
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.RestartWithDevices()
	b.RestartWithDevices()
	rig.Replicate(a, b, 256*rig.MiB)
	c.Nodes[2].JoinResource(c.Nodes[2].Disk("disk", 256*rig.MiB))
	p := startPostgres(a)
	p.Run("pgbench", "--initialize", "--quiet")
	p.Query("create table orders (n serial)")
	p.Query("checkpoint")
	a.Adm("consistent", "r0", "--", "true")
	rig.Replicates(a, b, "r0")
	b.Adm("set-retention", "r0", "1h")
	more, stop := rig.KeepCalling(a, func() error {
		if out, err := rig.TryTool(t, "runuser", p.Command("pgbench", "--no-vacuum", "--client=2", "--transactions=50")...); err != nil {
			return fmt.Errorf("pgbench: %w\n%s", err, out)
		}
		return nil
	})
	const rows = 20
	for range rows {
		p.Query("insert into orders default values")
	}
	p.Query("drop table orders")
	more()
	stop()
	dir := filepath.Dir(p.Data)
	p.Run("pg_ctl", "-m", "fast", "stop")
	rig.Tool(t, "umount", dir)
	a.Adm("consistent", "r0", "--", "true")
	rig.Replicates(a, b, "r0")

	withOrders := func(args ...string) []string {
		return append(args, "--", postgres.SnapshotScript(t), p.Data, dir, "--", "psql", "-XAtc", "select 'orders: ' || count(*) from orders")
	}
	out := b.Adm(withOrders("bisect", "r0")...)
	found := regexp.MustCompile(`last good: (\S+) .*\nfirst bad: (\S+) `).FindStringSubmatch(out)
	if found == nil || !strings.Contains(out, "between them: a write of") {
		t.Fatalf("bisect has found no write:\n%s", out)
	}
	t.Logf("%d runs", len(regexp.MustCompile(`(?m)^run \d+`).FindAllString(out, -1)))
	if got := b.Adm(withOrders("snapshot", "r0", "--writable", "--at", found[1])...); !strings.Contains(got, fmt.Sprintf("orders: %d\n", rows)) {
		t.Errorf("the last good moment lacks rows:\n%s", got)
	}
	if _, said, code := b.Try(withOrders("snapshot", "r0", "--writable", "--at", found[2])...); code != 1 || !strings.Contains(said, "does not exist") {
		t.Errorf("the first bad moment: exit code %d: %s", code, said)
	}

	a.Adm("rewind", "r0", "--to", found[1])
	a.Adm("verify", "r0")
	a.Adm("wait-resource", "r0", "is-device")
	rig.Tool(t, "mount", a.Path("dev/r0"), dir)
	start(p)
	if got := p.Query("select count(*) from orders"); got != strconv.Itoa(rows) {
		t.Errorf("after the rewind the table has %s rows, want %d", got, rows)
	}
	postgres.Transactions(t, p.Query(postgres.CountTransactions))
	p.Run("pg_amcheck", "--all", "--install-missing")
}
