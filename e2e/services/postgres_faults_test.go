//go:build e2e

package services

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/sys/wait"
	"mars/internal/testkit/testutil"
)

const (
	// clientAddress is the virtual IP in a network of its own, so that it can fail while replication continues.
	clientAddress = "10.0.1.10"
	// failoverDelay is the setting after of the recipe.
	failoverDelay = 5 * time.Second
	// reportLimit is the time within which status has to name a fault.
	reportLimit = 15 * time.Second
)

// faultStory has the state between the faults of TestPostgresFaults. Each begins with a healthy service on hosta.
type faultStory struct {
	postgresLab
	client           ledger
	standby, witness string
}

// TestPostgresFaults does to the database of the manual what breaks an application while its node stays up, and what
// only looks like that. A client commits all the time, and must find all its commits.
func TestPostgresFaults(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needPostgres(t)
	s := &faultStory{postgresLab: bootPostgresLab(t, rig.WorkDir(t))}
	s.install()
	for _, fault := range []struct {
		name   string
		happen func()
	}{
		{"stopped processes", s.stopProcesses},
		{"XFS shuts down", s.shutDownXFS},
		{"lost carrier", s.loseCarrier},
		{"no carrier anywhere", s.loseAllCarriers},
		{"network restart", s.restartNetwork},
		{"package upgrade", s.upgradePackage},
		{"overload", s.overload},
		{"drain with waiting clients", s.drainWithClients},
		{"full file system", s.fillFilesystem},
		{"crash loop", s.crashInLoop},
	} {
		passed := t.Run(fault.name, func(sub *testing.T) {
			s.t = sub
			defer func() { s.t = t }()
			fault.happen()
			s.awaitHealthy()
		})
		if !passed {
			return
		}
	}
}

func (s *faultStory) install() {
	s.addClientNetwork()
	s.address = clientAddress
	r := ofPair(readRecipe(s.t, databasesPage, "PostgreSQL"))
	twoNetworks := strings.NewReplacer(postgresAddress, clientAddress, "--site east", "--site east --ip 10.0.0.1")
	r.files["yaml"] = twoNetworks.Replace(r.files["yaml"])
	for i, c := range r.commands {
		r.commands[i].command = twoNetworks.Replace(c.command)
	}
	s.follow(r)
	s.run("hosta", "echo 'host replication all samenet scram-sha-256' >>"+postgresDir+"/pg_hba.conf")
	s.mustQuery("alter system set max_wal_size = '48MB'") // the default exceeds the volume
	s.mustQuery("alter system set min_wal_size = '32MB'")
	s.mustQuery("select pg_reload_conf()")
	s.client.write(s.postgresLab)

	s.standby = s.awaitStandby("hosta")
	s.witness = map[string]string{"hostb": "hostc", "hostc": "hostb"}[s.standby]
	s.awaitHealthy()
}

func clientPort(i int) string { return "c" + strconv.Itoa(i) }

func (s *faultStory) addClientNetwork() {
	hub := s.net.Hub
	s.net.IP("-n", hub, "link", "add", "clients", "up", "type", "bridge")
	for i, node := range s.net.Nodes {
		s.net.IP("-n", hub, "link", "add", clientPort(i), "up", "master", "clients", "type", "veth", "peer", "name", "eth1", "netns", node)
		s.net.IP("-n", node, "address", "add", fmt.Sprintf("10.0.1.%d/24", i+1), "dev", "eth1")
		s.net.IP("-n", node, "link", "set", "eth1", "up")
	}
}

// setCarrier switches the port of a host in the network of the client "up" or "down".
func (s *faultStory) setCarrier(host, state string) {
	s.net.IP("-n", s.net.Hub, "link", "set", clientPort(slices.Index(serviceHosts, host)), state)
}

func (s *faultStory) expectOn(host string) {
	s.t.Helper()
	s.client.expectOn(s.postgresLab, host)
}

// awaitHealthy waits for commits on hosta, a standby, and a status without a problem of the service.
func (s *faultStory) awaitHealthy() {
	s.t.Helper()
	s.expectOn("hosta")
	s.awaitStandby("hosta")
	s.await(s.witness, `! marsadm status --json | grep -F '"service-'`)
}

// expectReport waits until the status on a node without a copy has a problem of the service with that text.
func (s *faultStory) expectReport(text string) {
	s.t.Helper()
	since := time.Now()
	const problems = `marsadm status | tr -s '\n ' ' ' | grep -oP '(CRITICAL|WARNING) db: .*?(?= effect:)'`
	said := s.awaitWithin(reportLimit, s.witness, problems+" | grep -E '"+text+"'")
	s.t.Logf("after %.1f s: %s", time.Since(since).Seconds(), said)
}

// withoutMove demands that the primary role is not assigned anew during an event, not even to move it away and back.
func (s *faultStory) withoutMove(event func()) {
	s.t.Helper()
	const assignment = "stat --format='%N %y' /mars/resource-db/primary"
	before := s.run("hosta", assignment)
	event()
	s.expectOn("hosta")
	if after := s.run("hosta", assignment); after != before {
		s.t.Fatalf("the primary role has moved: %s, before: %s", after, before)
	}
}

// undisturbed demands that an event neither moves nor restarts the service.
func (s *faultStory) undisturbed(event func()) {
	s.t.Helper()
	s.withoutRestart(func() { s.withoutMove(event) })
}

// awaitCommitsFor waits until hosta has committed for that long, so that a late reaction of marsd would show.
func (s *faultStory) awaitCommitsFor(duration time.Duration) {
	s.t.Helper()
	end := time.Now().Add(duration)
	testutil.WaitFor(s.t, duration+time.Minute, "commits on hosta", func() bool { return s.client.hasCommit("hosta", end) })
}

// expectThroughout demands that a command keeps succeeding on hosta for that long.
func (s *faultStory) expectThroughout(duration time.Duration, command string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), duration)
	defer cancel()
	for wait.Sleep(ctx, time.Second) == nil {
		s.run("hosta", command)
	}
}

func inSeconds(d time.Duration) string { return strconv.Itoa(int(d.Seconds())) }

func (s *faultStory) stopProcesses() {
	s.withoutMove(func() {
		s.run("hosta", "systemctl kill --signal=STOP "+postgresUnit)
		s.await(s.witness, "marsadm status --json | grep service-unhealthy")
	})
}

func (s *faultStory) shutDownXFS() {
	s.run("hosta", "xfs_io -x -c shutdown "+postgresDir)
	since := time.Now()
	s.expectReport("file system|mount")
	testutil.WaitFor(s.t, 90*time.Second, "a commit", func() bool {
		return s.client.hasCommit("hosta", since) || s.client.hasCommit(s.standby, since)
	})
	s.t.Logf("a commit after %.1f s on %s", time.Since(since).Seconds(), s.run(s.witness, "readlink /mars/resource-db/primary"))
	s.run("hosta", "marsadm primary db")
}

// loseCarrier ends with a second fault, which only a node that has become a candidate again can repair.
func (s *faultStory) loseCarrier() {
	s.setCarrier("hosta", "down")
	s.expectReport("carrier")
	s.expectOn(s.standby)
	s.setCarrier("hosta", "up")
	s.awaitStandby(s.standby)

	s.setCarrier(s.standby, "down")
	s.expectOn("hosta")
	s.setCarrier(s.standby, "up")
}

// loseAllCarriers is a reboot of the switch. No move would help.
func (s *faultStory) loseAllCarriers() {
	s.undisturbed(func() {
		s.setCarrier(s.standby, "down")
		s.setCarrier("hosta", "down")
		s.expectReport("carrier")
		s.expectThroughout(3*failoverDelay, "pg_isready")
		s.setCarrier("hosta", "up")
		s.setCarrier(s.standby, "up")
	})
}

// networkRestart does what ifdown and ifup do to both interfaces of hosta.
const networkRestart = `for i in 0 1; do ip address flush dev eth$i; ip link set eth$i down; done
sleep 1
for i in 0 1; do ip link set eth$i up; ip address add 10.0.$i.1/24 dev eth$i; done`

func (s *faultStory) restartNetwork() {
	s.undisturbed(func() {
		s.run("hosta", networkRestart)
		s.awaitCommitsFor(2 * failoverDelay)
	})
}

// buildUpgrade makes a newer package from the installed one, with the same scripts. Its server has another answer to
// version(). It also undoes what an image of a container does to keep packages from stopping and starting units.
const buildUpgrade = `(set -e; mkdir -p /tmp/new/DEBIAN; cd /tmp/new
dpkg --listfiles postgresql-15 | tar -c --no-recursion --ignore-failed-read --files-from=- 2>/dev/null | tar -x
for script in preinst postinst prerm postrm; do cp /var/lib/dpkg/info/postgresql-15.$script DEBIAN/$script; done
dpkg --status postgresql-15 | sed '/^Status:/d; /^Version:/s/$/+new/' >DEBIAN/control
sed -i 's/, compiled by /, upgraded by /' .` + postgresPrograms + `postgres
dpkg-deb -Znone --build . /tmp/new.deb
rm -f /usr/sbin/policy-rc.d; systemctl enable postgresql)`

// quietUnit keeps the messages of systemd about the database, such as that of its stop, out of the journal.
const quietUnit = `printf '[Service]\nLogLevelMax=notice\n' | install -D /dev/stdin /run/systemd/system/` + postgresUnit + `.service.d/quiet.conf
systemctl daemon-reload`

// upgradePackage begins on the standby, where the package tries in vain to start the server.
func (s *faultStory) upgradePackage() {
	s.run(s.standby, buildUpgrade)
	s.run(s.standby, "DEBIAN_FRONTEND=noninteractive dpkg --no-triggers --install /tmp/new.deb")
	s.awaitStopped(s.standby)

	s.run("hosta", buildUpgrade)
	s.run("hosta", quietUnit)
	s.withoutMove(func() {
		s.run("hosta", "dpkg --no-triggers --unpack /tmp/new.deb")
		s.expectReport("stop")
		s.expectThroughout(2*failoverDelay, "! systemctl is-active "+postgresUnit) // other packages take their time
		s.run("hosta", "DEBIAN_FRONTEND=noninteractive dpkg --no-triggers --configure postgresql-15")
	})
	s.run("hosta", "rm /run/systemd/system/"+postgresUnit+".service.d/quiet.conf && systemctl daemon-reload")
	if version := s.mustQuery("select version()"); !strings.Contains(version, "upgraded by") {
		s.t.Fatalf("after the upgrade the old server runs: %s", version)
	}
}

// overloadScript runs pgbench. Idle clients take the connections that it leaves, and busy loops compete for the
// processors.
const overloadScript = `server=$1 seconds=$2 scale=$3 loops=$4 PATH=` + postgresPrograms + `:$PATH
pgbench "$server" --initialize --scale=$scale || exit
pgbench "$server" --client=80 --time=$seconds --no-vacuum & bench=$!
until [ "$(psql -XAtc "select count(*) from pg_stat_activity where application_name = 'pgbench'" "$server")" = 80 ]; do
	kill -0 $bench || exit
done
for i in $(seq $loops); do timeout $seconds sh -c 'while :; do :; done' & done
for i in $(seq 25); do psql -Xc "select pg_sleep($seconds)" "$server" &>/dev/null & done
wait $bench && wait`

// overload lasts for MARS_SOAK. Only then does it occupy all processors, which would disturb other tests.
func (s *faultStory) overload() {
	duration := max(testutil.SoakTime(s.t), 4*failoverDelay)
	scale, busyLoops := "1", "0"
	if duration > time.Minute {
		scale, busyLoops = "5", "8"
	}
	command := []string{"bash", "-c", overloadScript, "overload", s.server(), inSeconds(duration), scale, busyLoops}
	s.undisturbed(func() {
		out, err := s.runClient(testutil.Extended(duration+3*time.Minute), command...)
		if err != nil {
			s.t.Fatalf("pgbench: %v\n%s", err, out)
		}
		s.t.Log(out[strings.LastIndex(out, "latency average"):])
	})
	s.run("hosta", "grep -m 1 'too many clients' "+postgresLog)
}

// startClient runs a program of PostgreSQL without keepalives. The channel is closed when that has ended.
func (s *faultStory) startClient(program string, args ...string) <-chan struct{} {
	ctx, cancel := context.WithCancel(context.Background())
	cmd := s.clientCommand(ctx, slices.Concat([]string{postgresPrograms + program, "--dbname", s.server() + " keepalives=0"}, args)...)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Run() // it is meant to lose its connection
	}()
	s.t.Cleanup(func() {
		cancel()
		<-ended
	})
	return ended
}

// drainAndReturn returns the outage of a drain. afterDrain runs before the failback.
func (s *faultStory) drainAndReturn(afterDrain func()) time.Duration {
	since := time.Now()
	s.run("hosta", "marsadm drain hosta")
	s.expectOn(s.standby)
	outage := s.client.longestPause(since)
	afterDrain()
	s.run("hosta", "marsadm failback hosta")
	s.awaitHealthy()
	return outage
}

func (s *faultStory) drainWithClients() {
	plain := s.drainAndReturn(func() {})

	receiver := s.startClient("pg_receivewal", "--no-loop", "--directory", s.t.TempDir())
	waiter := s.startClient("psql", "-Xc", "select pg_sleep(3600)")
	testutil.WaitFor(s.t, time.Minute, "both clients are connected", func() bool {
		return s.mustQuery("select exists (select from pg_stat_replication where state = 'streaming') and "+
			"exists (select from pg_stat_activity where wait_event = 'PgSleep')") == "t"
	})
	busy := s.drainAndReturn(func() {
		testutil.WaitFor(s.t, time.Second, "both clients have lost their connections", func() bool {
			return wait.TryReceive(receiver) && wait.TryReceive(waiter)
		})
	})
	s.t.Logf("outage of a drain: %.1f s, with these clients %.1f s", plain.Seconds(), busy.Seconds())
	// A server that cannot reach its WAL receiver waits for a minute.
	if busy > plain+testutil.Extended(10*time.Second) {
		s.t.Error("the clients prolong the outage")
	}
}

// fillFilesystem lets the server panic, because its write-ahead log has no room.
func (s *faultStory) fillFilesystem() {
	s.withoutMove(func() {
		s.run("hosta", fmt.Sprintf("fallocate --length $(($(df --output=avail -B1 %[1]s | tail -n 1) - 500000)) %[1]s/ballast", postgresDir))
		_, _ = s.query(time.Minute, "select pg_logical_emit_message(true, '', repeat('x', 1000000)) from generate_series(1, 200)")
		s.run("hosta", "grep 'PANIC.*No space left' "+postgresLog)
		s.expectReport("full")
		s.await(s.witness, "marsadm status | grep '^CRITICAL db'")
		s.expectThroughout(2*failoverDelay, "! pg_isready")
		s.run("hosta", "sed -i 's/size: 512M/size: 768M/' cluster.yaml && marsadm apply cluster.yaml")
	})
}

// crashLoop lets systemd restart the server, which dies soon after each start.
const crashLoop = `unit=` + postgresUnit + `.service
mkdir -p /run/systemd/system/$unit.d
printf '[Service]\nRestart=always\n' >/run/systemd/system/$unit.d/restart.conf
systemctl daemon-reload
systemd-run --unit=crashes sh -c "while :; do systemctl is-active $unit && systemctl kill --signal=KILL $unit; sleep 3; done"`

func (s *faultStory) crashInLoop() {
	s.run("hosta", crashLoop)
	s.expectReport(postgresUnit)
	s.expectOn(s.standby)
	s.run("hosta", "systemctl stop crashes && marsadm primary db")
}
