package mutants

// crowdMutants are mistakes by which a resync or a slow disk harms the resources that share /mars with it.
var crowdMutants = []Mutant{
	// The pre-resync snapshots of automatic resyncs take all that is free.
	{Name: "resync-without-budget", In: "snapshots.Room.measure", Old: "r.Users == nil {", New: "r.Users == nil || true {"},
	// A resync compares the whole disk after the primary has changed.
	{Name: "failover-drops-bitmap", In: "resync.Syncer.checkMapHolds", Old: "case !m.Confined:", New: "case !m.Confined || true:"},
	// Writers are not slowed down while the backlog of a slow disk fills /mars.
	{Name: "backlog-unlimited", In: "daemon.SpaceMonitor.throttle", Old: "\tif total == 0 {", New: "\tif total == 0 || true {"},
	// An automatic invalidation ends by writing the switch attach.
	{Name: "resync-writes-switch",
		In: "controller.resyncer.open", Old: "\tdefer x.host.Wake(x.res)\n\treturn errors.Join(",
		New: "\t_ = x.Tree.Touch(schema.Attach.Of(x.res, x.node).To(true))\nOLD"},
}
