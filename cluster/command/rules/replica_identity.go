package rules

import (
	"strconv"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/cluster/model/membership"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// newResourceID returns the ID for a resource that is created now. It is higher than those before, whatever the clock
// says. A resource that has members, or whose creation is repeated, keeps its ID.
func newResourceID(t symlinktree.Reader, r symlinktree.Resource, now symlinktree.Stamp) int64 {
	id, deleted := schema.ResourceID.Of(r).Get(t), schema.Deleted.Of(r).Get(t)
	if len(symlinktree.Members(t, r)) > 0 && (id == 0 || id > deleted) {
		return id
	}
	return max(int64(now), id+1, deleted+1, schema.DeletedWithoutID+1)
}

// identify adds the ID and the arguments to a membership that begins now. A member that replaces its disk, or repeats its
// command, keeps its ID.
func identify(t symlinktree.Reader, r symlinktree.Resource, host string, m schema.Member, disk Disk, now symlinktree.Stamp) schema.Member {
	link := schema.MemberID.Of(r, host)
	m.ID = link.Get(t).ID
	if !schema.Disk.Of(r, host).Exists(t) {
		m.ID = max(int64(now), m.ID+1, schema.Held.Of(r, host).Get(t).ID+1)
	} else if !link.Exists(t) {
		m.ID = schema.Held.Of(r, host).Get(t).ID
	}
	m.Args = diskArgs(r, disk)
	if _, text := link.To(m); len(text) > symlinktree.MaxNewValue {
		m.Args = nil
	}
	return m
}

// diskArgs returns the arguments of create-resource or join-resource for these disks.
func diskArgs(r symlinktree.Resource, disk Disk) []string {
	args := []string{disk.Path}
	if disk.Device != string(r) || disk.Size != 0 {
		args = append(args, disk.Device)
	}
	if disk.Size != 0 {
		args = append(args, strconv.FormatInt(disk.Size, 10))
	}
	for _, further := range disk.Further {
		args = append(args, further.Volume+"="+further.Path)
	}
	return args
}

// PlanOpen is the last step of creating or joining a resource: host opens its disk.
func PlanOpen(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	return append([]change.Op{change.Set(schema.Attach.Of(r, host).To(true))}, PlanFinish(t, r, host)...)
}

// PlanFinish completes the creation or the join, and leaves the switches as they are.
func PlanFinish(t symlinktree.Reader, r symlinktree.Resource, host string) (batch []change.Op) {
	if m, unfinished := membership.Beginning(t, r, host); unfinished {
		batch = append(batch, change.Set(schema.MemberID.Of(r, host).To(m.Finished())))
	}
	return batch
}

// MustStartOver reports whether an interrupted command has left the membership of host without some of its links. marsd
// has not used the disk then, because the position and the switch attach come last.
func MustStartOver(t symlinktree.Reader, r symlinktree.Resource, host, command string) bool {
	m, unfinished := membership.Beginning(t, r, host)
	replay := schema.Replay.Of(r, host).Read(t)
	complete := replay.State == schema.Present && replay.Stamp > schema.MemberID.Of(r, host).Read(t).Stamp && schema.Attach.Of(r, host).Get(t)
	return unfinished && m.Command == command && !complete
}

func isCreating(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return MustStartOver(t, r, host, schema.CreateCommand)
}

// highestLog returns the highest log number that the resource is known to have used. The link maxnr can be lower: a
// primary of an earlier resource of that name sets it until it learns of the deletion.
func highestLog(t symlinktree.Reader, r symlinktree.Resource, logs []logfile.Info) int64 {
	highest := history.Read(t, r).Highest("")
	for _, l := range logs {
		highest = max(highest, l.Name.Seq)
	}
	for _, host := range membership.Beginners(t, r) {
		highest = max(highest, schema.MemberID.Of(r, host).Get(t).FirstLog)
	}
	return max(int64(highest), schema.MaxNr.Of(r).Get(t))
}

// AsDecided returns the changes of a batch that an interrupted leave or deletion has not made yet. They get the stamp
// of the decision, so they lose against all links of a later resource or membership, also against those that are not
// known here.
func AsDecided(t symlinktree.Reader, batch []change.Op, decided symlinktree.Stamp) (rest []change.Op) {
	for _, o := range batch {
		switch e, _ := t.Entry(o.Path); {
		case e.Stamp >= decided:
		case o.Kind == change.KindDelete:
			rest = append(rest, change.SetAt(o.Path, symlinktree.Deleted, decided))
		case o.Kind == change.KindSet:
			rest = append(rest, change.SetAt(o.Path, o.Value, decided))
		default:
			rest = append(rest, o)
		}
	}
	return rest
}
