//go:build e2e

package services

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
	"mars/internal/sys/wait"
	"mars/internal/testkit/testutil"
)

// drillStory has the state between the steps of TestPostgresDrills. hosta is the primary until the last one.
type drillStory struct {
	postgresLab
	standby string
	image   string // the disk of the standby

	stopBench    func()
	drillDevices []rig.LoopUse // of the drill that was last interrupted
}

// TestPostgresDrills runs scheduled drills of the database of the manual, while pgbench must not see an error.
func TestPostgresDrills(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needPostgres(t)
	s := &drillStory{postgresLab: bootPostgresLab(t, rig.WorkDir(t))}
	s.install()
	for _, step := range []struct {
		name   string
		happen func()
	}{
		{"passes", s.passes},
		{"destroyed superblock", s.destroySuperblock},
		{"corrupt table", s.corruptTable},
		{"missing unit", s.removeUnit},
		{"isolation", s.isolation},
		{"timeout", s.timeout},
		{"kill of marsd", s.killDaemon},
		{"reload of marsd", s.reloadDaemon},
		{"drain", s.drain},
		{"failover", s.failover},
	} {
		passed := t.Run(step.name, func(sub *testing.T) {
			s.t = sub
			defer func() { s.t = t }()
			step.happen()
		})
		if !passed {
			t.Log(s.run(s.standby, "cat "+s.outputFile()+" || true"))
			return
		}
	}
}

func (s *drillStory) outputFile() string {
	return "/mars/resource-db/local-" + s.standby + "/drill-output"
}

func (s *drillStory) install() {
	s.follow(ofPair(readRecipe(s.t, databasesPage, "PostgreSQL")))
	s.standby = s.awaitStandby("hosta")
	s.image = s.run(s.standby, "readlink /mars/resource-db/data-"+s.standby)
	s.mustQuery("create table orders as select 'an order' as what")
	s.mustQuery("vacuum freeze orders") // so that nothing writes its page again
	if out, err := s.runClient(testutil.Extended(3*time.Minute), postgresPrograms+"pgbench", "--initialize", s.server()); err != nil {
		s.t.Fatalf("pgbench: %v\n%s", err, out)
	}
	s.mustQuery("checkpoint")
	s.startBench()
}

// startBench runs pgbench, which ends at its first error.
func (s *drillStory) startBench() {
	ctx, cancel := context.WithCancel(context.Background())
	cmd := s.clientCommand(ctx, postgresPrograms+"pgbench", "--client=2", "--rate=50", "--time=86400", "--no-vacuum", s.server())
	said := &testutil.Log{}
	cmd.Stdout, cmd.Stderr = said, said
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Run() // only its kill may end it
	}()
	s.t.Cleanup(cancel)
	s.stopBench = func() {
		if wait.TryReceive(ended) || strings.Contains(said.String(), "error") {
			s.t.Errorf("pgbench has seen an error: %s", said)
		}
		if s.mustQuery("select count(*) > 0 from pgbench_history") != "t" {
			s.t.Error("pgbench has committed nothing")
		}
		cancel()
		<-ended
	}
}

// drills returns the events of the drills on the standby.
func (s *drillStory) drills() []eventlog.Event {
	dir := eventlog.At(nil, s.machines[s.standby].Path("/mars"), s.standby)
	events, err := dir.Read(eventlog.Filter{Resource: "db", Kinds: []eventlog.Kind{eventlog.Drill}})
	if err != nil {
		s.t.Fatal(err)
	}
	return events
}

// awaitDrill waits until cause has led to a drill with that result, whose event has a text.
func (s *drillStory) awaitDrill(result eventlog.Result, text string, cause func()) {
	s.t.Helper()
	known := len(s.drills())
	cause()
	var later []eventlog.Event
	err := testutil.Poll(2*time.Minute, "a drill has "+string(result)+": "+text, func() bool {
		later = s.drills()[known:]
		return slices.ContainsFunc(later, func(e eventlog.Event) bool {
			return e.Result == result && e.Host == s.standby && strings.Contains(e.Text, text)
		})
	})
	if err != nil {
		s.t.Fatalf("%v\n%+v", err, later)
	}
}

func (s *drillStory) passes() {
	s.awaitDrill(eventlog.Succeeded, "has passed", func() {
		s.run("hosta", "echo '    rehearse: {every: 5s, check: postgresql}' >>cluster.yaml && marsadm apply cluster.yaml")
	})
	s.await("hosta", "marsadm status db | grep 'last failover test: .* on "+s.standby+", passed'")
}

// failsUntil expects a failed drill and its warning after a script on the standby, and neither after the repair.
func (s *drillStory) failsUntil(damage, cause, repair string) {
	s.t.Helper()
	s.awaitDrill(eventlog.Failed, cause, func() { s.run(s.standby, damage) })
	s.await("hosta", fmt.Sprintf("marsadm why db | grep -F 'the last drill on %s has failed' | grep -F '%s'", s.standby, cause))
	s.awaitDrill(eventlog.Succeeded, "has passed", func() { s.run(s.standby, repair) })
	s.await("hosta", "marsadm check db")
}

// overwrite returns the scripts that destroy a sector on the disk of the standby, and that restore it. The damage is
// repeated until then, because replay heals a sector that the primary writes, as XFS does with its superblock.
// It turns the checksums off, which would heal the sector, too.
func (s *drillStory) overwrite(sector string) (damage, repair string) {
	s.run(s.standby, "marsadm set-checksums db off")
	s.await(s.standby, "test ! -e /mars/resource-db/local-"+s.standby+"/checksums-index")
	write := "dd of=" + s.image + " seek=" + sector + " count=1 conv=notrunc"
	save := "dd if=" + s.image + " of=/root/sector skip=" + sector + " count=1"
	damage = save + " && systemd-run --unit=damage sh -c 'while :; do yes | " + write + " status=none; sleep 0.2; done'"
	return damage, "systemctl stop damage && " + write + " </root/sector"
}

func (s *drillStory) destroySuperblock() {
	damage, repair := s.overwrite("0")
	s.failsUntil(damage, "has no superblock of xfs", repair)
}

func (s *drillStory) corruptTable() {
	file := postgresDir + "/" + s.mustQuery("select pg_relation_filepath('orders')")
	sector := s.run("hosta", "xfs_bmap "+file+` | grep -m 1 -oP '\]: \K\d+'`)
	s.await(s.standby, "dd if="+s.image+" skip="+sector+" count=16 | grep -a 'an order'")
	damage, repair := s.overwrite(sector)
	s.failsUntil(damage, "the drill program postgresql has failed", repair)
}

func (s *drillStory) removeUnit() {
	const template = "/lib/systemd/system/postgresql@.service"
	s.failsUntil("mv "+template+" /root/unit && systemctl daemon-reload",
		postgresUnit+".service", "mv /root/unit "+template+" && systemctl daemon-reload")
}

// schedule installs a drill program, and leaves the start of drills to marsadm rehearse.
func (s *drillStory) schedule(name, script, options string) {
	s.run(s.standby, "mkdir -p /etc/mars/drills")
	rig.WriteFile(s.t, s.machines[s.standby].Path("/etc/mars/drills/"+name), 0o755, "#!/bin/bash\nset -ex\n"+script)
	s.run(s.standby, "marsadm set-rehearse db 7d --check "+name+" "+options)
}

func (s *drillStory) isolation() {
	s.schedule("isolated", `
test "$(findmnt -no SOURCE `+postgresDir+`)" = /dev/mars/db
touch `+postgresDir+`/drill-was-here
test "$(find /dev -type b)" = /dev/mars/db
test -z "$(find /mars /run /srv/mars/ -type f -o -type s)"
test "$(grep -c : /proc/net/dev)" = 1
for attempt in 'echo >/dev/tcp/`+postgresAddress+`/5432' 'pgrep -x marsd' 'systemctl is-active marsd'; do
	if bash -c "$attempt"; then exit 1; fi
done
echo private words`, "")
	s.run(s.standby, "marsadm rehearse db && grep -x 'private words' "+s.outputFile())
	s.run("hosta", "! test -e "+postgresDir+"/drill-was-here && ! grep -r 'private words' /mars/local-hosta /mars/resource-db/local-*")
	s.run("hosta", "! marsadm rehearse db")
	s.awaitClean()
}

// hangingProgram has dirty data and a child, which a drill that ends has to get rid of.
const hangingProgram = "echo dirty >" + postgresDir + "/dirty; setsid sleep 4711 & wait"

// awaitClean waits until the standby has no process, device, mount or snapshot of a drill.
func (s *drillStory) awaitClean() {
	s.t.Helper()
	s.await(s.standby, "! pgrep -f '^(sleep 4711|mars-sandbox)' && ! grep @drill- /proc/mounts && "+
		"! ls /dev/mars /run/mars | grep @drill- && marsadm snapshot-list db | grep 'no snapshots'")
	for _, loop := range s.drillDevices {
		testutil.WaitFor(s.t, time.Minute, "the loop device is free", func() bool { return rig.LoopFile(loop.Name) == "" || rig.LoopNumber(loop.Name) != loop.Number })
	}
	s.drillDevices = nil
}

func (s *drillStory) timeout() {
	s.schedule("hangs", hangingProgram, "--drill-timeout 10s")
	s.run(s.standby, "! marsadm rehearse db 2>/tmp/said && grep 'timeout of 10s' /tmp/said")
	s.awaitClean()
}

// interrupt lets something happen while a drill hangs. That has to end without a result, and without remains.
func (s *drillStory) interrupt(cause string, happen func()) {
	s.t.Helper()
	s.schedule("hangs", hangingProgram, "")
	s.await(s.standby, "marsadm rehearse db --no-wait")
	s.await(s.standby, "pgrep -f '^sleep 4711'")
	s.drillDevices = lists.Filter(s.machines[s.standby].Loops(), func(l rig.LoopUse) bool { return strings.Contains(l.File, "@drill-") })
	if len(s.drillDevices) == 0 {
		s.t.Fatal("the drill has no loop device")
	}
	s.awaitDrill(eventlog.Interrupted, cause, happen)
	s.awaitClean()
}

func (s *drillStory) killDaemon() {
	s.interrupt("marsd has stopped", func() { s.run(s.standby, "systemctl kill --kill-who=main --signal=KILL marsd") })
	s.awaitStandby("hosta")
}

func (s *drillStory) reloadDaemon() {
	s.interrupt("marsd has stopped", func() { s.run(s.standby, "systemctl reload marsd") })
	s.awaitStandby("hosta")
}

func (s *drillStory) drain() {
	s.interrupt("it is drained", func() { s.run("hosta", "marsadm drain "+s.standby) })
	s.run("hosta", "marsadm failback "+s.standby)
	s.awaitStandby("hosta")
}

func (s *drillStory) failover() {
	s.interrupt("", func() {
		s.stopBench()
		s.powerOff("hosta")
	})
	s.await(s.standby, "systemctl is-active "+postgresUnit+" && ! test -e "+postgresDir+"/dirty")
}
