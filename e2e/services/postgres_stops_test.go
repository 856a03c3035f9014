//go:build e2e

package services

import (
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// ownUsers are users of the mount that end with the database: a unit that is a part of it, and a process that its start
// has launched outside of the unit, as su does. The drop-in is where a package has it, because a stop command of the
// administrator would turn the checks off.
const ownUsers = `mkdir -p /lib/systemd/system/` + postgresUnit + `.service.d
cat >/lib/systemd/system/` + postgresUnit + `.service.d/helpers.conf <<END
[Unit]
Wants=part.service
[Service]
ExecStartPost=systemd-run --unit=escaped --service-type=exec sh -c 'cd ` + postgresDir + `; exec sleep infinity'
ExecStopPost=-systemctl kill escaped
END
cat >/run/systemd/system/part.service <<END
[Unit]
PartOf=` + postgresUnit + `.service
[Service]
ExecStart=sh -c 'sleep 1; cd ` + postgresDir + `; exec sleep infinity'
END
systemctl daemon-reload`

// TestPostgresIsCheckedBeforeStop: what would make a planned stop fail is found while the database still runs.
func TestPostgresIsCheckedBeforeStop(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needPostgres(t)
	l := bootPostgresLab(t, rig.WorkDir(t))
	l.follow(ofPair(readRecipe(t, databasesPage, "PostgreSQL")))
	standby := l.awaitStandby("hosta")
	expectRefusal := func(host, command, want string) {
		t.Helper()
		if said := rig.OneLine(l.run(host, "! "+command)); !strings.Contains(said, want) {
			t.Fatalf("%s does not say %q: %s", command, want, said)
		}
	}
	awaitStatus := func(text string) {
		t.Helper()
		l.await("hosta", `marsadm status | tr -s '\n ' ' ' | grep -F '`+text+`'`)
	}
	setOptions := "marsadm set-mount db " + postgresDir + " --owner postgres --options "
	rig.WriteFile(t, l.machines["hosta"].Path("/own-users"), 0o600, ownUsers)
	l.run("hosta", "sh -e /own-users")

	l.withoutRestart(func() {
		l.run("hosta", "mount --bind "+postgresDir+" /mnt")
		expectRefusal(standby, "marsadm primary db", "is also mounted on /mnt")
		l.run("hosta", "umount /mnt")

		expectRefusal("hosta", setOptions+"acl", "xfs has no mount option acl")
		l.run("hosta", "marsadm set-filesystem db off && "+setOptions+"acl")
		awaitStatus("xfs has no mount option acl")
		l.run(standby, "marsadm wait-cluster")
		expectRefusal(standby, "marsadm primary db", "xfs has no mount option acl")

		l.run("hosta", "systemd-run --unit=backup --service-type=exec env --chdir="+postgresDir+" tail -f PG_VERSION")
		l.run("hosta", setOptions+"noatime")
		awaitStatus("(tail) uses " + postgresDir)
		l.awaitStandby("hosta")
		expectRefusal("hosta", "marsadm drain hosta", "(tail) uses "+postgresDir)
		l.run("hosta", "marsadm failback hosta")
	})

	l.run("hosta", "systemctl stop backup")
	l.await("hosta", "findmnt "+postgresDir+" | grep noatime | grep nouuid && pg_isready && systemctl is-active escaped")
	l.await("hosta", "ls -l /proc/$(systemctl show --value -p MainPID part)/cwd | grep "+postgresDir)
	l.run(standby, "marsadm primary db")

	l.run("hosta", "echo 'no_such_setting = 1' >>/etc/postgresql/15/main/postgresql.conf")
	expectRefusal("hosta", "marsadm primary db", `postgresql.conf" contains errors” (see /var/log/postgresql)`)
}
