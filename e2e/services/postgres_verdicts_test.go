//go:build e2e

package services

import (
	"fmt"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// verdictData has a table with an index, one without, and a column whose type needs a library. After the freeze and the
// checkpoint, no crash recovery writes their pages again.
var verdictData = []string{
	"create extension hstore",
	"create table orders as select n, md5(n::text) as what from generate_series(1, 20000) n",
	"create table notes as select * from orders",
	"create table labels as select hstore('what', what) from orders limit 10",
	"alter table orders add primary key (n)",
	"vacuum freeze",
	"checkpoint",
}

// digestOfAllRows reads each row of verdictData.
const digestOfAllRows = `select md5(string_agg(line, '' order by line)) from (select orders::text from orders
	union all select notes::text from notes union all select labels::text from labels) rows (line)`

// postgresDamage is a way to break PostgreSQL. Its scripts run in the data directory.
type postgresDamage struct {
	name                 string
	onPrimary, onStandby string
	isHarmless           bool
	// mutant is a script of sed that makes the drill program miss this damage. The comparison has to notice that.
	mutant string
}

func addSettings(lines string) string {
	return "printf '%s\\n' " + lines + " >/etc/postgresql/15/main/conf.d/local.conf"
}

func asPostgres(sql string) string { return `runuser -u postgres -- psql -XAtq -c "` + sql + `"` }

func fileOf(table string) string {
	return "$(" + asPostgres("select pg_relation_filepath('"+table+"')") + ")"
}

var postgresDamages = []postgresDamage{
	{name: "typo in a setting", onStandby: addSettings("'work_mem = 64M'")},
	{name: "missing settings", onStandby: "rm -r /etc/postgresql/15/main"},
	{name: "too little memory", onStandby: addSettings("huge_pages=on 'shared_buffers = 1TB'")},
	{name: "missing certificate", onStandby: addSettings(`ssl=on "ssl_cert_file = '/etc/ssl/db.pem'"`)},
	{name: "missing log directory", onStandby: addSettings(`logging_collector=on "log_directory = '/srv/logs/db'"`)},
	{name: "missing library of a type", onStandby: "rm /usr/lib/postgresql/15/lib/hstore.so"},
	{name: "typo in the access file", onPrimary: "echo 'host all all samenet scram' >>pg_hba.conf"},
	{name: "truncated table", onPrimary: "truncate -s 80K " + fileOf("orders"), mutant: "/raise '/s/raise/raise notice/"},
	{name: "truncated table without an index", onPrimary: "truncate -s 80K " + fileOf("notes")},
	{name: "zeroed page", onPrimary: "dd if=/dev/zero bs=8K seek=7 count=1 conv=notrunc of=" + fileOf("orders")},
	{
		name: "policies of production", isHarmless: true,
		onPrimary: asPostgres("alter database template1 set default_transaction_read_only = on") + " && " +
			asPostgres("alter database template1 set statement_timeout = 1"),
		onStandby: addSettings("'idle_session_timeout = 10s' 'temp_file_limit = 100MB'"),
	},
}

// TestDrillPredictsFailover: for each damage, the drill passes exactly if all rows can be read after a real failover.
func TestDrillPredictsFailover(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needPostgres(t)
	for _, damage := range postgresDamages {
		t.Run(damage.name, func(t *testing.T) {
			l := bootPostgresLab(t, rig.WorkDir(t))
			l.follow(ofPair(readRecipe(t, databasesPage, "PostgreSQL")))
			standby := l.awaitStandby("hosta")
			for _, sql := range verdictData {
				l.mustQuery(sql)
			}
			rows := l.mustQuery(digestOfAllRows)
			l.inflict(damage, standby)

			mutantPasses := damage.mutant != "" && l.mutatedDrillPasses(standby, damage.mutant)
			passes := l.drillPasses(standby, "postgresql")
			works := l.failoverKeeps(standby, rows)
			if works != damage.isHarmless {
				t.Fatalf("the failover works: %t, want %t", works, damage.isHarmless)
			}
			if passes != works {
				t.Errorf("the drill passes: %t, but the failover works: %t", passes, works)
			}
			if damage.mutant != "" && mutantPasses == works {
				t.Error("the mutant of the drill has the right verdict, too")
			}
		})
	}
}

func (l postgresLab) inflict(damage postgresDamage, standby string) {
	l.t.Helper()
	if damage.onStandby != "" {
		l.run(standby, damage.onStandby)
	}
	if damage.onPrimary != "" {
		l.run("hosta", "(cd "+postgresDir+" && "+damage.onPrimary+")")
	}
	l.run("hosta", "sync -f "+postgresDir+" && marsadm wait-cluster")
	l.await(standby, "marsadm view-replay-rest db | grep -x 0")
}

// drillPasses returns the verdict of a drill program. It repeats a drill that was interrupted.
func (l postgresLab) drillPasses(standby, program string) bool {
	l.t.Helper()
	l.run(standby, "marsadm set-rehearse db 7d --check "+program)
	verdict := l.awaitWithin(5*time.Minute, standby,
		"marsadm rehearse db 2>&1 | tr -s '\\n ' ' ' | grep -oE 'drill of db on host. has passed|program "+program+" has failed'")
	l.t.Log(l.run(standby, "tail -n 8 /mars/resource-db/local-"+standby+"/drill-output"))
	return verdict == "drill of db on "+standby+" has passed"
}

func (l postgresLab) mutatedDrillPasses(standby, mutant string) bool {
	l.t.Helper()
	const program = "/etc/mars/drills/mutant"
	l.run(standby, fmt.Sprintf(`sed "%s" /usr/lib/mars/drills/postgresql | install -D /dev/stdin %s`, mutant, program))
	return l.drillPasses(standby, "mutant")
}

// failoverKeeps switches the primary off, and reports whether a client then reads the rows with that digest.
func (l postgresLab) failoverKeeps(standby, digest string) bool {
	l.t.Helper()
	l.powerOff("hosta")
	state := l.awaitWithin(5*time.Minute, standby,
		"readlink /mars/resource-db/actual-"+standby+`/service | grep -oP '"state":"\K(running|failed)'`)
	rows, err := l.query(time.Minute, digestOfAllRows)
	l.t.Logf("the service is %s, and the query gives %q, %v", state, rows, err)
	return err == nil && rows == digest
}
