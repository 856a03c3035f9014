package overlay

import (
	"path"
	"strings"
)

// autoMutants break the invariants of automatic failover, in the order of cluster/internal/model/auto/DESIGN.md.
var autoMutants = []Mutant{
	{"lease-too-long", "the lease lasts twice as long as the promise"},
	{"loss-unbounded", "a write begins however far a standby lags"},
	{"flush-unconfirmed", "a FLUSH in mode sync waits for no standby"},
	{"drop-without-voters", "the holder ignores a silent standby before the voters have dropped it"},
	{"any-member-claims", "a member takes over although it is no standby"},
	{"standby-outlasts-boot", "a standby still counts after a power cut"},
	{"start-without-voters", "a started marsd serves before the voters have answered"},
	{"bypass-keeps-standbys", "emergency mode begins before the standbys are dropped"},
	{"tail-not-saved", "a rejoin discards the lost writes without saving them"},
}

func autoPatches() (list []Patch) {
	const (
		resync = "cluster/internal/command/ops/resyncops/"
		guard  = "cluster/internal/daemon/serve/guard/"
		plan   = "cluster/internal/planning/autoplan/"
		record = "cluster/internal/planning/recordplan/"
		role   = "cluster/internal/daemon/auto/autorole/"
	)
	for _, dir := range []string{guard, plan, record, role, resync} {
		list = append(list, Patch{File: dir + "auto_mutants.go",
			New: "package " + path.Base(dir) + `; import "os"; var autoMutant = os.Getenv("MARS_MUTANT")`})
	}
	// add appends code to a piece of a file. In that code ACTIVE is true in the mutant.
	add := func(mutant, file, old, code string) Patch {
		return Patch{File: file, Old: old, New: old + strings.Replace(code, "ACTIVE", `(autoMutant == "`+mutant+`")`, 1)}
	}
	const isStandby = "schema.Standby{Node: f.Node, Instance: f.Instance})"
	return append(list,
		add("lease-too-long", role+"rules.go", "Add(auto.WithMargin(limits.After))", "; if ACTIVE { end = end.Add(limits.After) }"),
		add("loss-unbounded", guard+"guard.go", "<= r.MaxLoss", " || ACTIVE"),
		add("flush-unconfirmed", guard+"guard.go", "(!r.Sync", " || ACTIVE"),
		add("drop-without-voters", role+"rules.go", "enrolled := p.enrolled()", "; if ACTIVE && len(p.outcome.Excluded) > 0 { enrolled = nil }"),
		add("any-member-claims", record+"claim.go", isStandby, " || ACTIVE"),
		add("standby-outlasts-boot", record+"claim.go", isStandby, " || ACTIVE && slices.Contains(auto.Names(old.Standbys), f.Node)"),
		add("start-without-voters", role+"decide.go", "o.status.NoQuorum = g.failed", "; o.permitted = ACTIVE"),
		add("bypass-keeps-standbys", plan+"role.go", "d.Needs.Alone && !facts.Alone", " && !ACTIVE"),
		add("tail-not-saved", resync+"rejoin.go", "if log.Size <= part.From", " || ACTIVE"),
	)
}
