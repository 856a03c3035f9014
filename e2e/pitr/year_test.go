//go:build e2e

package pitr

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

var (
	yearSize = flag.Int64("year.size", rig.TiB, "bytes of the resource of TestYear")
	yearDays = flag.Int("year.days", 30, "days of a month and of the retention of TestYear, at least 5")
)

// The files of a node. They are in memory, because syncs would take most of the time.
const diskFile, archiveDir, backupDir = "data/disk", "data/archive", "data/backup"

// TestYear: after a year of use, old moments are exact, and the nodes need no more than in the third month.
func TestYear(t *testing.T) {
	testutil.Soak(t)
	y := newYear(t, *yearSize, *yearDays)
	y.fault = t.Errorf
	y.run(12)
}

// Negative control: a short year notices wrong moments and growth.
func TestYearMutants(t *testing.T) {
	testutil.Soak(t)
	testutil.Toolchain(t) // a test whose subtests are all skipped would pass
	for _, m := range []struct {
		name   string
		months int
		faults []string
	}{
		{"merge-loses-blocks", 2, []string{"the past of hosta is wrong"}},
		{"image-lacks-changes", 1, []string{"the archive of hostc is wrong", "the backup of hostb is wrong"}},
		{"past-never-expires", 6, []string{"files in /mars of hosta", "open files of hostc"}},
		{"tombstones-stay", 6, []string{"links of hosta"}},
	} {
		t.Run(m.name, func(t *testing.T) {
			var found strings.Builder
			y := newYear(t, 1<<30, 5, mutants.Select(m.name))
			y.fault = func(format string, args ...any) { fmt.Fprintf(&found, format+"\n", args...) }
			y.run(m.months)
			t.Logf("found:\n%s", &found)
			for _, want := range m.faults {
				if !strings.Contains(found.String(), want) {
					t.Errorf("no fault has the text %q", want)
				}
			}
		})
	}
}

// year is a resource with XFS, on block devices of three nodes that keep the past of a month. a and b take turns as the
// primary, and restart each month. c runs all the time, because a restart hides leaks. b and c write an archive, and b
// writes backups.
type year struct {
	t        *testing.T
	fault    func(format string, args ...any) // reports a broken promise
	days     int                              // of a month
	calendar *realnode.Calendar
	nodes    []*rig.Node
	a, b, c  *rig.Node

	day     int // counted from 1
	primary *rig.Node
	mount   *rig.Mount
	files   *fileLoad
	needs   []needs // of each month

	first, timed, marked sample // the first mark stays for the whole year; the others are of this month
}

// newYear creates the resource and its file system. env is added to the environment of all programs.
func newYear(t *testing.T, size int64, days int, env ...string) *year {
	rig.NeedBlockLayer(t, "mkfs.xfs", "fstrim", "fsfreeze", "nbdcopy")
	const room = 1 << 30 // much less than fstrim frees
	memory := testutil.MemoryDir(t)
	cl := rig.NewCluster(t, 3, rig.Apart(), rig.WithMars(room, room, room),
		rig.WithArgs("--heartbeat=200ms", "--publish-interval=20ms", "--retry-max=500ms", "--writeback-age=50ms"))
	calendar, err := realnode.NewCalendar(cl.Dir + "/calendar")
	must(t, err)
	t.Cleanup(func() { calendar.Close() })
	y := &year{t: t, days: days, calendar: calendar, nodes: cl.Nodes, a: cl.Nodes[0], b: cl.Nodes[1], c: cl.Nodes[2],
		primary: cl.Nodes[0], files: newFileLoad(t)}
	for _, n := range y.nodes {
		must(t, os.Mkdir(filepath.Join(memory, n.Name), 0o700))
		must(t, os.Symlink(filepath.Join(memory, n.Name), n.Path("data")))
		n.UseVariant(append(env, calendar.Env(), rig.LiveMemory)...)
		n.Args = append([]string{"--http", n.Addr + metricsPort}, n.Args...)
	}
	cl.Form()
	y.a.CreateResource(rig.HideHoles(t, y.a.Disk(diskFile, size)))
	for _, n := range y.nodes[1:] {
		n.Adm("join-resource", "r0", rig.HideHoles(t, n.Disk(diskFile, size)))
		n.Adm("fake-sync", "r0")
		n.WaitView("is-consistent", "1")
	}
	device := rig.Attach(y.a)
	rig.Tool(t, "mkfs.xfs", "-q", "-l", "size=64m", device.Loop)
	device.Release()
	y.settle()
	for _, n := range y.nodes {
		n.Adm("set-retention", "r0", y.span())
	}
	for _, n := range y.nodes[1:] {
		n.Adm("set-archive", "r0", n.Path(archiveDir), y.span())
		n.Adm("archive", "wait", "r0")
	}
	y.mountXFS()
	return y
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (y *year) span() string { return fmt.Sprint(y.days, "d") }

func restorePointOf(day int) string { return fmt.Sprint("day", day) }

// run plays the months, and compares the last one with the third.
func (y *year) run(months int) {
	for month := 1; month <= months; month++ {
		begin := time.Now()
		y.needs = append(y.needs, needs{})
		for date := 1; date <= y.days; date++ {
			y.playDay(date)
		}
		y.restart()
		y.checkPointsInTime()
		y.t.Logf("month %d has taken %v", month, time.Since(begin).Round(time.Second))
	}
	y.mount.Umount()
	if months > 3 {
		y.compareNeeds()
	}
}

// playDay plays one day of a month.
func (y *year) playDay(date int) {
	y.day++
	y.calendar.Skip(24 * time.Hour)
	if date == 2 { // a moment that only the retention keeps
		y.files.change(y.mount.Dir)
		y.frozen(func() { y.timed = y.takeSample("timed", y.calendar.Now().Format(time.RFC3339Nano)) })
	}
	y.files.change(y.mount.Dir)
	if y.day%7 == 0 {
		rig.Tool(y.t, "fstrim", y.mount.Dir)
	}
	y.frozen(func() {
		y.primary.Adm("mark", "r0", restorePointOf(y.day))
		y.settle()
		y.b.Adm("backup", "r0", y.b.Path(backupDir))
		if y.day == 1 {
			y.first = y.takeSample("first", restorePointOf(y.day))
		} else if date == y.days/2+1 {
			y.marked = y.takeSample("marked", restorePointOf(y.day))
		}
	})
	y.cleanUp()
	if date%3 == 0 {
		y.noteNeeds()
	}
	switch date {
	case y.days / 3:
		y.handOver(y.b)
	case 2 * y.days / 3:
		y.handOver(y.a)
	}
}

// cleanUp is the work of an administrator's timers.
func (y *year) cleanUp() {
	for _, n := range y.nodes {
		if expired := y.day - y.days; expired > 1 {
			n.Adm("mark", "r0", restorePointOf(expired), "--delete")
		}
		n.Adm("cron")
	}
	y.b.Adm("archive", "prune", y.b.Path(backupDir), y.span())
	for _, n := range y.nodes[1:] {
		n.Adm("archive", "wait", "r0")
	}
}

// settle waits until all disks have all writes.
func (y *year) settle() {
	for _, n := range y.nodes {
		rig.Settle(y.primary, n)
	}
}

// frozen runs f while the device has all files, and gets no writes.
func (y *year) frozen(f func()) {
	rig.Tool(y.t, "fsfreeze", "--freeze", y.mount.Dir)
	defer rig.Tool(y.t, "fsfreeze", "--unfreeze", y.mount.Dir)
	f()
}

func (y *year) mountXFS() {
	y.mount = rig.Attach(y.primary)
	rig.Tool(y.t, "mount", "-t", "xfs", y.mount.Loop, y.mount.Dir)
	y.mount.Up = true
}

func (y *year) handOver(to *rig.Node) {
	y.mount.Umount()
	to.Primary()
	y.primary = to
	y.mountXFS()
}

// restart restarts a and b, several times for the sake of the measurement.
func (y *year) restart() {
	y.mount.Umount()
	y.settle()
	for _, n := range y.nodes[1:] {
		rig.SameDisks(y.t, y.a.Path(diskFile), n.Path(diskFile))
	}
	y.b.Stop()
	y.b.Start()
	for range 3 {
		y.a.Stop()
		y.noteStart(y.a)
	}
	y.mountXFS()
}
