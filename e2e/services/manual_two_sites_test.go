//go:build e2e

package services

import (
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

const twoSitesPage = "docs/start/TWO-SITES.md"

// mailToFile replaces the sendmail of a machine by a program that collects the messages in /root/mail.
const mailToFile = `
rm -f /usr/sbin/sendmail
printf '%s\n' '#!/bin/sh' 'cat >>/root/mail' >/usr/sbin/sendmail
chmod +x /usr/sbin/sendmail
`

// TestManualTwoSites types TWO-SITES with its example file. Two nodes report a lost site and wait for the
// administrator. With the witness, they fail over by themselves.
func TestManualTwoSites(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needPostgres(t)
	app := postgres
	app.prepare += mailToFile
	l := postgresLab{bootServiceLab(t, app, rig.WorkDir(t))}
	section := func(heading string) []step { return readRecipe(t, twoSitesPage, heading).commands }

	// The page refers to the recipe for the commands that follow its four commands of the setup.
	createDatabase := readRecipe(t, databasesPage, "PostgreSQL").commands[4:]
	l.follow(recipe{commands: append(section("Set up the nodes"), createDatabase...)})
	l.await("hosta", "marsadm status | grep 'no problems'")
	l.mustQuery("insert into ledger values (1)")
	l.run("hosta", "marsadm mark db inserted && marsadm wait-cluster")
	l.await("hostb", `[ "$(marsadm view-work-rest db)" = 0 ]`)

	l.setLine("hosta", "down")
	l.awaitWithin(notificationLimit, "hostb", "grep 'db is down' /root/mail")
	l.awaitStopped("hostb")
	l.run("hosta", "systemctl stop marsd")
	l.typeAll(section("Fail over"))
	l.awaitRowOn("hostb")
	l.await("hostb", "grep -i 'failover from hosta to hostb' /root/mail")

	l.typeAll(section("Find out what has happened"))
	l.await("hostb", "marsadm events | grep 'root ran marsadm failover'")
	l.await("hostb", "marsadm report | grep 'hosta to hostb'")
	l.run("hostb", "grep -q '<svg' report.html")

	l.setLine("hosta", "up")
	l.run("hosta", "systemctl start marsd && marsadm wait-cluster")
	l.run("hostb", "marsadm wait-cluster")
	failback := section("Fail back")[0].command
	l.run("hostb", failback+" || "+failback+" --force") // PostgreSQL may have written behind the cut
	l.awaitRowOn("hosta")

	l.typeAll(section("Add a witness"))
	l.awaitStandby("hosta")
	l.await("hosta", "marsadm status | grep 'no problems'")
	l.powerOff("hosta")
	l.awaitRowOn("hostb")
}

// notificationLimit is well above the minute for which a problem has to last, and the time that its message may wait.
const notificationLimit = 3 * time.Minute

// awaitRowOn waits until a host answers at the virtual IP with the row that the test has inserted.
func (l postgresLab) awaitRowOn(host string) {
	l.t.Helper()
	testutil.WaitFor(l.t, 2*time.Minute, "the row on "+host, func() bool {
		out, err := l.query(10*time.Second, "select pg_read_file('/etc/hostname') from ledger where n = 1")
		return err == nil && out == host
	})
}
