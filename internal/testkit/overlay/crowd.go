package overlay

// crowdMutants are mistakes by which a resync or a slow disk harms the resources that share /mars with it.
var crowdMutants = []Mutant{
	{"resync-without-budget", "the pre-resync snapshots of automatic resyncs take all that is free"},
	{"failover-drops-bitmap", "a resync compares the whole disk after the primary has changed"},
	{"backlog-unlimited", "writers are not slowed down while the backlog of a slow disk fills /mars"},
	{"resync-writes-switch", "an automatic invalidation ends by writing the switch attach"},
}

// crowdSwitch returns the source of a file that makes a mutant known to a package as the variable crowdMutant.
func crowdSwitch(pkg, mutant string) string {
	return "package " + pkg + "\n\nimport \"mars/internal/sys/vfs\"\n\nvar crowdMutant = vfs.Mutant == \"" + mutant + "\"\n"
}

func crowdPatches() []Patch {
	const (
		snapshots  = "cluster/internal/daemon/pitr/snapshots/"
		freespace  = "cluster/internal/daemon/freespace/"
		autoresync = "cluster/internal/controller/autoresync/"
	)
	return []Patch{
		{File: snapshots + "crowd_mutant.go", New: crowdSwitch("snapshots", "resync-without-budget")},
		{File: snapshots + "budget.go", Old: "r.Users == nil {", New: "r.Users == nil || crowdMutant {"},
		{File: "cluster/fullsync/crowd_mutant.go", New: crowdSwitch("fullsync", "failover-drops-bitmap")},
		{File: "cluster/fullsync/restart.go", Old: "case !m.Confined:", New: "case !m.Confined || crowdMutant:"},
		{File: freespace + "crowd_mutant.go", New: crowdSwitch("freespace", "backlog-unlimited")},
		{File: freespace + "monitor.go", Old: "\tif total == 0 {", New: "\tif total == 0 || crowdMutant {"},
		{File: autoresync + "crowd_mutant.go", New: crowdSwitch("autoresync", "resync-writes-switch")},
		{File: autoresync + "invalidation.go", Old: "\tdefer x.host.Wake(x.res)\n\treturn errors.Join(",
			New: "\tif crowdMutant { _ = x.Tree.Touch(schema.Attach.Of(x.res, x.node).To(true)) }\n\tdefer x.host.Wake(x.res)\n\treturn errors.Join("},
	}
}
