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

	// These make automatic failover worse than a cluster without it.
	{"lag-drops-standby", "mode sync drops a standby that makes progress"},
	{"frames-hide-progress", "only complete frames count as progress"},
	{"restart-ends-sync", "mode sync continues alone as soon as a standby stops"},
	{"mark-unconfirmed", "a mark waits for no standby"},
	{"lag-delays-enrolment", "a standby that has lagged waits like one that has failed"},
	{"waits-without-witness", "the holder keeps a standby that the voters could not elect"},
	{"failed-disk-stays-alone", "without the witness, a holder with a failed disk enrols no standby"},
	{"shutdown-ignored", "a primary whose machine shuts down just falls silent"},
	{"stop-keeps-log", "a stopping primary does not send the rest of its log"},
	{"reboot-not-awaited", "a standby that lacks flushed writes takes over during a reboot"},
	{"election-ignores-syncs", "an election is repeated while its votes are being written"},
}

func autoPatches() (list []Patch) {
	const (
		resync = "cluster/internal/controller/autoresync/"
		guard  = "cluster/internal/daemon/serve/fencing/"
		plan   = "cluster/internal/planning/autoplan/"
		record = "cluster/internal/planning/recordplan/"
		role   = "cluster/internal/daemon/auto/autorole/"
		start  = "cluster/internal/planning/roleplan/"
		voters = "cluster/internal/daemon/auto/raftstore/"
	)
	for _, dir := range []string{guard, plan, record, role, resync, start, voters} {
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
		add("loss-unbounded", guard+"enforcer.go", "<= r.MaxLoss", " || ACTIVE"),
		add("flush-unconfirmed", guard+"enforcer.go", "(!r.Sync", " || ACTIVE"),
		add("drop-without-voters", role+"rules.go", "enrolled := p.enrolled()", "; if ACTIVE && len(p.outcome.Excluded) > 0 { enrolled = nil }"),
		add("any-member-claims", record+"claim.go", isStandby, " || ACTIVE"),
		add("standby-outlasts-boot", record+"claim.go", isStandby, " || ACTIVE && slices.Contains(auto.Names(old.Standbys), f.Node)"),
		add("start-without-voters", role+"decide.go", "o.status.NoQuorum = g.failed", "; o.permitted = ACTIVE"),
		add("start-without-voters", start+"change.go", "len(unheard) > 0 && !needsLease(d)", " && !ACTIVE"),
		add("bypass-keeps-standbys", plan+"role.go", "d.Needs.Alone && !facts.Alone", " && !ACTIVE"),
		add("tail-not-saved", resync+"rejoin.go", "if log.Size <= part.From", " || ACTIVE"),

		add("lag-drops-standby", record+"standbys.go", "m.Standstill > limit", " || ACTIVE"),
		add("frames-hide-progress", role+"member.go", "report.Arriving != notes.arriving", " && !ACTIVE"),
		add("restart-ends-sync", record+"standbys.go", "return away && brief", " && !ACTIVE"),
		add("mark-unconfirmed", guard+"await.go", "if allowed", " || ACTIVE"),
		add("lag-delays-enrolment", record+"standbys.go", "== standsStill", ` || ACTIVE && p.Excluded[node] == "it lags too much"`),
		add("waits-without-witness", record+"standbys.go", "case f.waitsInVain()", " && !ACTIVE"),
		add("failed-disk-stays-alone", record+"standbys.go", "f.Failed || f.DiskFails", "; if ACTIVE { needsSuccessor = false }"),
		add("shutdown-ignored", role+"stop.go", "kind = shuttingDown", "; if ACTIVE { kind = notStopping }"),
		add("stop-keeps-log", record+"stop.go", "f.Stop.Closing >= limit", " || ACTIVE"),
		add("reboot-not-awaited", record+"stop.go", "holder.Unsent && !hasAll", " && !ACTIVE"),
		add("election-ignores-syncs", voters+"election.go", "if v.electionBegan.IsZero()", " || ACTIVE"),
	)
}
