package overlay

import "path"

// handoverMutants are mistakes about handovers and the right to write.
var handoverMutants = []Mutant{
	{"wrong-copy-serves", "a live handover ignores the verdicts of verify"},
	{"openers-not-asked", "a live handover ignores an opener that cannot reach the next primary"},
	{"count-proves-unused", "the primary gives the right to write away without claiming its device"},
	{"guest-takes-right", "the first write of a migration with an owner takes the right from its source"},
	{"idle-guest-stays", "a migration from the device of the primary ends only with a write"},
	{"migration-outlasts-boot", "a migration continues after a reboot of its target"},
}

func handoverPatches() (list []Patch) {
	const (
		rules          = "cluster/internal/command/rules/rolerules/"
		forward        = "cluster/internal/daemon/serve/forward/"
		disklessClient = "cluster/internal/daemon/diskless/"
	)
	const plan = "cluster/internal/planning/remoteplan/"
	for _, dir := range []string{rules, forward, disklessClient, plan} {
		list = append(list, Patch{File: dir + "handover_mutants.go",
			New: "package " + path.Base(dir) + `; import "mars/internal/sys/vfs"; var handoverMutant = vfs.Mutant`})
	}
	// unless makes a condition false in a mutant.
	unless := func(mutant, file, condition string) Patch {
		return Patch{File: file, Old: condition, New: condition + ` && handoverMutant != "` + mutant + `"`}
	}
	return append(list,
		unless("wrong-copy-serves", rules+"attachments.go", "ontent(t, r, to); err != nil"),
		unless("openers-not-asked", rules+"attachments.go", "o.State.Unreached"),
		unless("idle-guest-stays", forward+"rights.go", "(c.local || r.unused)"),
		unless("migration-outlasts-boot", plan+"attachment.go", "p.Own.Rebooted"),
		Patch{File: forward + "rights.go", Old: `order.Owner == ""`, New: `order.Owner == "" || handoverMutant == "guest-takes-right"`},
		Patch{File: disklessClient + "claim.go", Old: "return p.Devices.Claim(ctx)",
			New: `if handoverMutant == "count-proves-unused" { return nil }; return p.Devices.Claim(ctx)`},
	)
}
