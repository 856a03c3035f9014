package rules

import (
	"slices"
	"testing"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
	"mars/logfile"
	"mars/symlinktree"
)

const (
	absentRes symlinktree.Resource = "r"
	logLength                      = 100 // bytes of each log
	cronPause                      = symlinktree.Stamp(10 * time.Minute)
)

// absenceTree is the tree of four members, some of which can be absent. A log is written at each run of cron.
type absenceTree struct {
	t       *testing.T
	tree    *symlinktree.Tree
	now     symlinktree.Stamp
	running []string
	ends    map[string]symlinktree.Version // by member
	files   []logfile.Info                 // the logs of the running members
}

// newAbsenceTree returns a tree in which all members have the first five logs of a.
func newAbsenceTree(t *testing.T) *absenceTree {
	tree, err := symlinktree.Open(testutil.MemoryDir(t), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	x := &absenceTree{t: t, tree: tree, now: 1e15, running: []string{"a", "b", "c", "d"}, ends: map[string]symlinktree.Version{}}
	for _, m := range x.running {
		x.set(schema.Address.Of(m).Path, "10.0.0.1")
		x.set(schema.Disk.Of(absentRes, m).To("/disk"))
	}
	x.write("a", 5)
	return x
}

func (x *absenceTree) set(path, value string) {
	x.t.Helper()
	x.now++
	if err := x.tree.SetAt(path, value, x.now); err != nil {
		x.t.Fatal(err)
	}
}

func (x *absenceTree) history() *history.History { return history.Read(x.tree.Snapshot(), absentRes) }

// leave stops a member, and the others keep no logs for it.
func (x *absenceTree) leave(member string) {
	x.running = slices.DeleteFunc(x.running, func(m string) bool { return m == member })
	x.giveUp(member)
}

func (x *absenceTree) giveUp(member string) {
	end := x.ends[member]
	x.set(schema.Overdue.Of(absentRes, member).To(schema.OverdueCopy{ForSpace: true, GivenUp: true, Log: end.Seq, Writer: end.Origin}))
}

// write lets a primary write logs, which the running members replay.
func (x *absenceTree) write(primary string, logs int) {
	x.set(schema.Primary.Of(absentRes).To(primary))
	for range logs {
		x.now += cronPause
		log := x.addLog(primary, x.running...)
		x.files = append(x.files, logfile.Info{Name: log, Size: logLength})
	}
}

// addLog continues the history of a writer with one log, and moves the holders to its end.
func (x *absenceTree) addLog(writer string, holders ...string) logfile.Name {
	before := x.ends[writer]
	log := logfile.Name{Seq: before.Seq + 1, Host: writer}
	link := lineage.Link{Record: lineage.Record{ID: idOf(log)}}
	if before.Seq > 0 {
		prev := logfile.Name{Seq: before.Seq, Host: before.Origin}
		link.Prev = lineage.LogPoint{Position: logfile.Position{Log: prev, Offset: logLength}, ID: idOf(prev)}
		link.Version = before.String()
	}
	x.set(schema.Lineage.For(absentRes, log).To(link))
	for _, m := range holders {
		x.moveTo(m, symlinktree.NewVersion(log.Seq, writer, logLength, link.Version))
	}
	return log
}

func idOf(log logfile.Name) lineage.ID { return lineage.ID(log.Seq)<<8 + lineage.ID(log.Host[0]) }

func (x *absenceTree) moveTo(member string, end symlinktree.Version) {
	x.ends[member] = end
	x.set(schema.Version.Of(absentRes, end.Seq, member).To(end))
	x.set(schema.Replay.Of(absentRes, member).To(symlinktree.Replay{Seq: end.Seq, Origin: end.Origin, Min: end.Pos}))
}

// cron deletes logs, links and tombstones as the running members would, in two runs.
func (x *absenceTree) cron() {
	for range 2 {
		x.now += cronPause
		settled := x.now
		for _, m := range x.running {
			x.set(schema.Time.Of(m).To(x.now))
		}
		for _, m := range x.running {
			x.cronOn(m, settled)
		}
	}
}

func (x *absenceTree) cronOn(node string, settled symlinktree.Stamp) {
	limit := TombstoneLimit(x.tree.Snapshot(), node, x.now, time.Minute, false)
	x.apply(tombstones(x.tree.Snapshot(), []string{absentRes.Dir()}, limit, 0))
	x.apply(PlanPurgeNumbered(x.tree.Snapshot(), absentRes, node, x.now, limit, time.Minute))
	deletions, _ := PlanLogDelete(x.tree.Snapshot(), LogDeleteInput{Res: absentRes, Host: node, Logs: x.files, Now: time.Now(), Settled: settled})
	x.apply(deletions)
	x.apply(PlanCompaction(x.tree.Snapshot(), CompactInput{Res: absentRes, Node: node, Logs: x.files, Settled: settled}))
}

func (x *absenceTree) apply(batch []change.Op) {
	x.t.Helper()
	for _, op := range batch {
		switch op.Kind {
		case change.KindSet:
			x.set(op.Path, op.Value)
		case change.KindDelete:
			x.set(op.Path, symlinktree.Deleted)
			x.files = slices.DeleteFunc(x.files, func(l logfile.Info) bool { return schema.Log.For(absentRes, l.Name).Path == op.Path })
		default:
			if err := x.tree.Unlink(op.Path); err != nil {
				x.t.Fatal(err)
			}
		}
	}
}

// links counts the links of the resource, without tombstones.
func (x *absenceTree) links() int { return len(x.tree.List(absentRes.Dir())) }

// relations returns how each member relates to each other one.
func (x *absenceTree) relations() map[string]history.Relation {
	h := x.history()
	all := map[string]history.Relation{}
	for _, a := range h.Hosts() {
		for _, b := range h.Hosts() {
			all[a+" to "+b] = h.Relate(a, b)
		}
	}
	return all
}
