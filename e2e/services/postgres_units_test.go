//go:build e2e

package services

import (
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestDrillFindsSettingsOfUnit gives the drill program other units than that of the manual. It uses their settings or fails.
func TestDrillFindsSettingsOfUnit(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needPostgres(t)
	l := bootPostgresLab(t, rig.WorkDir(t))
	l.follow(ofPair(readRecipe(t, databasesPage, "PostgreSQL")))
	standby := l.awaitStandby("hosta")
	l.run(standby, "mkdir -p /etc/mars/drills")
	const (
		debianFile = "/etc/postgresql/15/main/postgresql.conf"
		ownUnit    = "MARS_UNITS=db.service"
		server     = "ExecStart=" + postgresPrograms + "postgres -D ${PGDATA}"
		oldData    = `mkdir -p /tmp/old/global; touch /tmp/old/global/pg_control; MARS_MOUNTS="$MARS_MOUNTS /tmp/old"`
	)
	for _, c := range []struct {
		name, unit, script, says string
		passes                   bool
	}{
		{"an old data directory", "", oldData, "Not tested: /tmp/old", true},
		{"no units", "", "MARS_UNITS=", "settings of " + debianFile, true},
		{"a data directory", "Environment=PGDATA=" + postgresDir + "\n" + server, ownUnit, "settings of " + postgresDir + "/postgresql.conf", true},
		{"a directory of the node", "Environment=PGDATA=/var/lib/db\n" + server, ownUnit, "/var/lib/db is no data directory", false},
		{"settings in the command", server + " \\\n -c work_mem=64M", ownUnit, "has settings that the drill cannot use", false},
		{"another user", "User=nobody\nEnvironment=PGDATA=" + postgresDir + "\n" + server, ownUnit, "the unit runs as nobody", false},
		{"another program", "ExecStart=/opt/db/postgres -D " + postgresDir, ownUnit, "/opt/db lacks", false},
		{"a wrapper", "ExecStart=/usr/bin/db", ownUnit, "set POSTGRESQL_CONF", false},
		{"a named file", "ExecStart=/usr/bin/db", ownUnit + " POSTGRESQL_CONF=" + debianFile, "settings of " + debianFile, true},
	} {
		machine := l.machines[standby]
		rig.WriteFile(t, machine.Path("/etc/systemd/system/db.service"), 0o644, "[Service]\n"+c.unit+"\n")
		rig.WriteFile(t, machine.Path("/etc/mars/drills/own"), 0o755, "#!/bin/sh -a\n"+c.script+"\nexec /usr/lib/mars/drills/postgresql\n")
		passes := l.drillPasses(standby, "own")
		output := l.run(standby, "cat /mars/resource-db/local-"+standby+"/drill-output")
		if passes != c.passes || !strings.Contains(output, c.says) {
			t.Errorf("%s: the drill passes: %t, want %t and %q:\n%s", c.name, passes, c.passes, c.says, output)
		}
	}
}
