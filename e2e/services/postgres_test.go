//go:build e2e

package services

import (
	"slices"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// postgresStory has the state between the events of TestManualPostgres.
type postgresStory struct {
	postgresLab
	share       string
	setup       []step // the commands of the page that make the cluster
	client      ledger
	stopWriting func()

	primary, standby string
}

// TestManualPostgres types the section PostgreSQL of DATABASES. After each event, a client commits at the same address, and
// finds all its earlier commits.
func TestManualPostgres(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needPostgres(t)
	s := &postgresStory{share: rig.WorkDir(t)}
	s.postgresLab = bootPostgresLab(t, s.share)
	for _, event := range []struct {
		name   string
		happen func()
	}{
		{"the commands of the page", s.install},
		{"a start by hand on the secondary", s.startByHand},
		{"a reload", s.reload},
		{"a restart of marsd", s.restartDaemon},
		{"a kill of marsd", s.killDaemon},
		{"a frozen marsd", s.freeze},
		{"a cut line", s.cutLine},
		{"a drain of each node", s.drainEach},
		{"a drain to a node where the unit fails", s.drainInVain},
		{"a resize", s.resize},
		{"a rewind", s.rewind},
		{"a replaced member", s.replaceStandby},
		{"a kill of the machine", s.killMachine},
		{"restore --all on new machines", s.restoreAll},
		{"a shutdown", s.shutDown},
	} {
		t.Log(time.Now().Format(time.TimeOnly), event.name)
		event.happen()
		s.expectService()
		if len(s.machines) == len(serviceHosts) {
			s.standby = s.awaitStandby(s.primary)
			s.awaitStopped(s.standby)
		}
	}
}

func (s *postgresStory) expectService() {
	s.t.Helper()
	s.client.expectOn(s.postgresLab, s.primary)
}

func (s *postgresStory) swapRoles() { s.primary, s.standby = s.standby, s.primary }

func (s *postgresStory) install() {
	r := ofPair(readRecipe(s.t, databasesPage, "PostgreSQL"))
	if len(r.commands) != 10 {
		s.t.Fatalf("%s needs %d commands", databasesPage, len(r.commands))
	}
	s.setup = r.commands[:4]
	s.primary = "hosta"
	s.follow(r)
	s.run(s.primary, "grep '"+postgresDir+" xfs rw,nosuid,nodev' /proc/mounts")
	s.stopWriting = s.client.write(s.postgresLab)
}

func (s *postgresStory) startByHand() {
	s.run(s.standby, "! systemctl start "+postgresUnit)
}

func (s *postgresStory) reload() {
	s.withoutRestart(func() {
		s.run(s.primary, "ip monitor address >/tmp/addresses & systemctl reload marsd")
		s.await(s.primary, `grep -E 'valid_lft [45][0-9]sec' /tmp/addresses && tail -n 1 /tmp/addresses | grep -E 'valid_lft [1-4]sec'`)
		s.run(s.primary, "kill $!; ! grep Deleted /tmp/addresses")
	})
}

func (s *postgresStory) restartDaemon() { s.run(s.primary, "systemctl restart marsd") }

// killDaemon leaves a mount on a failed device of FUSE. The pause keeps the role in place however slowly marsd returns.
func (s *postgresStory) killDaemon() {
	s.run(s.primary, "marsadm set-auto-failover db pause && marsadm wait-cluster")
	s.signalDaemon(s.primary, "KILL")
	s.expectService()
	s.run(s.primary, "marsadm set-auto-failover db on")
}

func (s *postgresStory) signalDaemon(host, signal string) {
	s.run(host, "systemctl kill --kill-who=main --signal="+signal+" marsd")
}

func (s *postgresStory) freeze() {
	s.signalDaemon(s.primary, "STOP")
	defer s.signalDaemon(s.primary, "CONT")
	s.swapRoles()
	s.expectService()
}

// cutLine also has a program outside of the units on the mount, like the shell of an administrator.
func (s *postgresStory) cutLine() {
	s.run(s.primary, "systemd-run --service-type=exec --working-directory="+postgresDir+" sleep infinity")
	s.setLine(s.primary, "down")
	s.swapRoles()
	s.expectService()
	s.awaitStopped(s.standby)
	s.setLine(s.standby, "up")
}

func (s *postgresStory) drainEach() {
	for _, host := range serviceHosts {
		target := s.primary
		if host == s.primary {
			target = s.standby
		}
		s.run(host, "marsadm drain "+host)
		s.run(target, "systemctl is-active "+postgresUnit)
		s.client.expectOn(s.postgresLab, target)
		s.run(host, "marsadm failback "+host+" && marsadm wait-cluster")
		s.expectService()
		s.awaitStandby(s.primary)
	}
}

// drainInVain ends with a repair and a handover, which lets the member count as fit again.
func (s *postgresStory) drainInVain() {
	const broken = "/etc/postgresql/15/main/conf.d/broken.conf"
	s.run(s.standby, "echo 'no_such_setting = 1' >"+broken)
	s.run(s.primary, "! marsadm drain "+s.primary)
	s.expectService()
	s.run(s.primary, "marsadm failback "+s.primary+" && marsadm wait-cluster")
	s.run(s.standby, "rm "+broken+" && marsadm primary db")
	s.swapRoles()
}

func (s *postgresStory) resize() {
	s.run("hosta", "sed -i 's/size: 512M/size: 768M/' cluster.yaml && marsadm apply --wait cluster.yaml")
	s.run(s.primary, "findmnt --noheadings --output SIZE "+postgresDir+" | grep -E '^ *7[0-9.]+M'")
}

func (s *postgresStory) rewind() {
	s.stopWriting()
	s.run(s.primary, "marsadm mark db before-drop")
	s.mustQuery("drop table ledger")
	s.run(s.primary, "marsadm rewind db --to before-drop")
	s.stopWriting = s.client.write(s.postgresLab)
}

func (s *postgresStory) replaceStandby() {
	spare := slices.IndexFunc(serviceHosts, func(host string) bool { return host != s.primary && host != s.standby })
	s.run(s.primary, "marsadm move db "+s.standby+" "+serviceHosts[spare])
	s.await(s.standby, "! grep -rl 'GENERATED BY marsd' /etc/systemd/system /run/systemd/system")
	s.await(s.primary, "marsadm status | grep 'would fail over to "+serviceHosts[spare]+"'")
}

// killMachine demands a commit within the span after of the page and 10 s. The small database recovers in a moment.
func (s *postgresStory) killMachine() {
	const goal = 5*time.Second + 10*time.Second
	s.run("hosta", "cp -a /etc/mars/keys /archive/.keys")
	s.powerOff(s.primary)
	killed := time.Now()
	s.swapRoles()
	testutil.WaitFor(s.t, goal, "a commit on "+s.primary, func() bool { return s.client.hasCommit(s.primary, killed) })
	s.t.Logf("a commit %.1f s after the kill", time.Since(killed).Seconds())
}

func (s *postgresStory) restoreAll() {
	s.stopWriting()
	s.run(s.primary, "marsadm set-auto-failover db on")                 // the third takeover has paused it
	s.run(s.primary, "marsadm leave-cluster --force --host="+s.standby) // it may have written the archive
	s.await(s.primary, "marsadm archive wait db --timeout=30")
	for host := range s.machines {
		s.powerOff(host)
	}
	s.postgresLab = bootPostgresLab(s.t, s.share)
	s.run("hosta", "mv /archive/.keys /etc/mars/keys")
	s.typeAll(s.setup[1:])
	s.run("hosta", "marsadm restore offsite --all --key /etc/mars/keys/restore.key")

	s.primary = s.run("hosta", "readlink /mars/resource-db/primary")
	s.await(s.primary, "findmnt "+postgresDir)
	s.run(s.primary, "! systemctl start "+postgresUnit)
	if line := s.addressOn(s.primary); line != "" {
		s.t.Fatalf("a rehearsal has taken the address: %s", line)
	}
	s.run(s.primary, "marsadm start-service db")
	s.stopWriting = s.client.write(s.postgresLab)
}

// shutDown expects a handover after an orderly stop of the database, which then needs no recovery.
func (s *postgresStory) shutDown() {
	s.run(s.standby, "truncate --size=0 "+postgresLog)
	s.machines[s.primary].Loops()
	s.run(s.primary, "systemctl --no-block exit")
	s.terminals[s.primary].Close()
	delete(s.machines, s.primary)
	s.swapRoles()
	s.expectService()
	s.run(s.primary, "grep 'database system was shut down at' "+postgresLog)
}
