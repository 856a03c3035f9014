package status

import (
	"fmt"
	"slices"
	"strings"

	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// pitrFact tells the oldest recovery point that can be restored. The recovery window on an unreachable member and an
// archive with an error do not count. Neither does a writable snapshot, whose content may have changed.
func (c safetyCheck) pitrFact(r ResourceSummary) Fact {
	f := fact(FactNone, "none", "no retention, snapshot or archive has a recovery point")
	offer := func(age *float64, reachable bool, source string) {
		switch {
		case age == nil:
		case reachable && (f.Seconds == nil || *age > *f.Seconds):
			f = Fact{FactGood, wording.RoughSpan(*age), "the oldest recovery point is in " + source, age}
		case f.Seconds == nil:
			f = unknownFact("the state of " + source + " is unknown")
		}
	}
	for _, t := range r.Timelines {
		offer(t.OldestAge, !c.Silent(t.Host), "the recovery window on "+t.Host)
	}
	for _, s := range r.Snapshots {
		if s.EndCause == "" && !s.Temporary && !s.Writable {
			offer(&s.Age, !c.Silent(s.Host), "the snapshot "+s.Name+" on "+s.Host)
		}
	}
	for _, a := range r.Archives {
		if a.Keep == 0 {
			offer(a.NewestAge, a.Problem == "", "the last backup in "+a.Target)
		} else {
			offer(a.OldestAge, a.Problem == "", "the archive "+a.Target)
		}
	}
	return f
}

// verifyFact tells when all copies were last proven equal.
func verifyFact(r *schema.VerifyReport) Fact {
	f := fact(FactNone, "never", "no scrub has proven the copies equal")
	if r == nil {
		return f
	}
	var oldest float64
	var unproven []string
	for _, x := range r.Copies {
		switch {
		case x.Defect != nil:
			return fact(FactRisk, "differs", x.Host+": "+x.Text)
		case x.EqualAge == nil:
			unproven = append(unproven, x.Host)
		default:
			oldest = max(oldest, *x.EqualAge)
		}
	}
	switch all := len(r.Copies); len(unproven) {
	case all:
	case 0:
		f = Fact{FactGood, wording.RoughSpan(oldest) + " ago", "each copy was proven equal then or later", &oldest}
	default:
		f = fact(FactNone, fmt.Sprintf("%d of %d", all-len(unproven), all), "never proven equal: "+strings.Join(unproven, ", "))
	}
	if slices.ContainsFunc(r.Copies, func(x schema.VerifiedCopy) bool { return x.Overdue }) {
		f.State, f.Detail = FactRisk, f.Detail+". The scheduled scrub is overdue"
	}
	return f
}

// archiveFact tells the age of the newest recovery point outside of the cluster.
func archiveFact(r ResourceSummary, problems []Finding) Fact {
	if len(r.Archives) == 0 {
		return fact(FactNone, "none", "no member has reported an archive or a backup")
	}
	f := fact(FactRisk, "empty", "the archive has no recovery point yet")
	for _, a := range r.Archives {
		if age := a.NewestAge; age != nil && (f.Seconds == nil || *age < *f.Seconds) {
			f = Fact{FactGood, wording.RoughSpan(*age) + " old", "the newest recovery point is in " + a.Target + ", stored by " + a.Host, age}
		}
	}
	unsound := func(a ArchiveReport) bool { return a.Problem != "" && !isRetired(a, r.Archives) }
	if slices.ContainsFunc(problems, aboutArchive) || slices.ContainsFunc(r.Archives, unsound) {
		f.State = FactRisk
	}
	return f
}

func aboutArchive(f Finding) bool {
	return strings.HasPrefix(f.Name, "archive-") || f.Is(condBackupDamaged, condBackupOld)
}
