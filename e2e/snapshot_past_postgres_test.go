package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestPastPostgreSQL: a table is dropped while pgbench runs. bisect on a secondary finds the moment, the snapshot before
// it has every row that was committed, and after a rewind all three members are equal and the database has the table.
func TestPastPostgreSQL(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needBlockLayer(t, "runuser")
	c := NewCluster(t, 3, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.restartWithDevices()
	b.restartWithDevices()
	replicate(a, b, 256*mib)
	c.Nodes[2].JoinResource(c.Nodes[2].Disk("disk", 256*mib))
	p := startPostgres(a)
	p.run("pgbench", "--initialize", "--quiet")
	p.query("create table orders (n serial)")
	p.query("checkpoint")
	a.Adm("consistent", "r0", "--", "true")
	replicates(a, b, "r0")
	b.Adm("set-retention", "r0", "1h")
	more, stop := keepCalling(a, func() error {
		if out, err := try(t, "runuser", p.command("pgbench", "--no-vacuum", "--client=2", "--transactions=50")...); err != nil {
			return fmt.Errorf("pgbench: %w\n%s", err, out)
		}
		return nil
	})
	const rows = 20
	for range rows {
		p.query("insert into orders default values")
	}
	p.query("drop table orders")
	more()
	stop()
	dir := filepath.Dir(p.data)
	p.run("pg_ctl", "-m", "fast", "stop")
	tool(t, "umount", dir)
	a.Adm("consistent", "r0", "--", "true")
	replicates(a, b, "r0")

	script := b.Path("has-orders")
	writeFile(t, script, 0o700, scriptOf(t, "PAST.md", t.Name()))
	out := b.Adm("bisect", "r0", "--", script)
	found := regexp.MustCompile(`last good: (\S+) .*\nfirst bad: (\S+) `).FindStringSubmatch(out)
	if found == nil || !strings.Contains(out, "between them: a write of") {
		t.Fatalf("bisect has found no write:\n%s", out)
	}
	t.Logf("%d runs", len(regexp.MustCompile(`(?m)^run \d+`).FindAllString(out, -1)))
	if got := b.Adm("snapshot", "r0", "--writable", "--at", found[1], "--", script); !strings.Contains(got, fmt.Sprintf("orders: %d\n", rows)) {
		t.Errorf("the last good moment lacks rows:\n%s", got)
	}
	if _, said, code := b.Try("snapshot", "r0", "--writable", "--at", found[2], "--", script); code != 1 || !strings.Contains(said, "does not exist") {
		t.Errorf("the first bad moment: exit code %d: %s", code, said)
	}

	a.Adm("rewind", "r0", "--to", found[1])
	a.Adm("verify", "r0")
	a.Adm("wait-resource", "r0", "is-device")
	tool(t, "mount", a.Path("dev/r0"), dir)
	p.start()
	if got := p.query("select count(*) from orders"); got != strconv.Itoa(rows) {
		t.Errorf("after the rewind the table has %s rows, want %d", got, rows)
	}
	transactions(t, p.query(countTransactions))
	p.run("pg_amcheck", "--all", "--install-missing")
}
