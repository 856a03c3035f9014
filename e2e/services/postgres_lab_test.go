//go:build e2e

package services

import (
	"os"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// The names in the section PostgreSQL of the manual.
const (
	databasesPage    = "docs/integrate/DATABASES.md"
	postgresUnit     = "postgresql@15-main"
	postgresDir      = "/var/lib/postgresql/15/main"
	postgresAddress  = "10.0.0.10"
	postgresLog      = "/var/log/postgresql/postgresql-15-main.log"
	postgresPrograms = "/usr/lib/postgresql/15/bin/"
)

// postgres gives each machine a new database, whatever this machine does with its own.
var postgres = application{
	resource: "db", unit: postgresUnit, dir: postgresDir, address: postgresAddress, logs: postgresLog,
	prepare: "rm -rf /etc/postgresql/* /var/lib/postgresql/*; pg_createcluster --port 5432 15 main -- --no-sync",
}

type postgresLab struct{ *serviceLab }

func needPostgres(t *testing.T) {
	rig.NeedBlockLayer(t, "nbdfuse", "mkfs.xfs", "pg_createcluster")
	if _, err := os.Stat(postgresPrograms + "psql"); err != nil {
		testutil.Skip(t, "the page is for PostgreSQL 15")
	}
}

func bootPostgresLab(t *testing.T, share string) postgresLab {
	return postgresLab{bootServiceLab(t, postgres, share)}
}

// follow types a recipe, which makes hosta the primary, and prepares the database for a ledger.
func (l postgresLab) follow(r recipe) {
	l.t.Helper()
	if file, shown := r.files["yaml"]; shown {
		rig.WriteFile(l.t, l.machines["hosta"].Path("/cluster.yaml"), 0o600, file)
	}
	l.typeAll(r.commands)
	l.run("hosta", `su - postgres -c "psql -c \"alter user postgres password 'secret'; create table ledger (n int)\""`)
}

// server returns the connection string for the virtual IP.
func (l postgresLab) server() string {
	return "host=" + l.address + " user=postgres password=secret sslmode=disable"
}

func (l postgresLab) query(limit time.Duration, sql string) (string, error) {
	const keepalives = " keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=1500" // a failed node closes no connection
	return l.runClient(limit, postgresPrograms+"psql", "-XAtq", "-c", sql, l.server()+keepalives)
}

func (l postgresLab) mustQuery(sql string) string {
	l.t.Helper()
	out, err := l.query(time.Minute, sql)
	if err != nil {
		l.t.Fatalf("%s: %v: %s", sql, err, out)
	}
	return out
}

func (l postgresLab) insert(number string) (host string, err error) {
	return l.query(testutil.Extended(5*time.Second), "insert into ledger values ("+number+") returning pg_read_file('/etc/hostname')")
}

func (l postgresLab) storedNumbers() []string {
	l.t.Helper()
	return strings.Fields(l.mustQuery("select * from ledger"))
}

// withoutRestart demands that the same server runs before and after an event.
func (l postgresLab) withoutRestart(event func()) {
	l.t.Helper()
	const startTime = "select pg_postmaster_start_time()"
	before := l.mustQuery(startTime)
	event()
	if after := l.mustQuery(startTime); after != before {
		l.t.Fatalf("PostgreSQL has started again at %s", after)
	}
}
