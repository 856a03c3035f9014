package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/pool"
	"mars/cluster/model/trust"
	"mars/internal/sys/lists"
)

// Safety tells how well the data of a resource are protected. marsadm status and the page show it as one row.
type Safety struct {
	Runs    Fact `json:"runs"`    // on which node
	Copies  Fact `json:"copies"`  // healthy ones, of those wanted
	Loss    Fact `json:"loss"`    // if the primary died now; Seconds is the age of the oldest lost write
	Past    Fact `json:"past"`    // Seconds is the age of the oldest recovery point that can be restored
	Verify  Fact `json:"verify"`  // Seconds is the age of the oldest proof, if each copy has one
	Archive Fact `json:"archive"` // Seconds is the age of the newest recovery point in an archive or a backup

	SoundCopies  *int   `json:"sound_copies"`  // without backup nodes; null: unknown
	WantedCopies int    `json:"wanted_copies"` // the number of members if no number was asked for
	LossBytes    *int64 `json:"loss_bytes"`    // of log; null: unknown, or no copy can be promoted

	// SilentLossBytes is the log that the best unreachable copy lacks by its last report, if no other copy can be
	// promoted.
	SilentLossBytes int64 `json:"silent_loss_bytes,omitzero"`

	// SiteLoss is Loss if the whole site of the primary is lost; nil unless that site has further copies.
	SiteLoss *Fact `json:"site_loss,omitempty"`
}

// Fact is one answer of Safety.
type Fact struct {
	State   string   `json:"state"`
	Text    string   `json:"text"`    // for a cell of a table
	Detail  string   `json:"detail"`  // a sentence without its full stop
	Seconds *float64 `json:"seconds"` // null: unknown, or there is no such time
}

// The states of a Fact. A risk need not be a Problem: a single copy can be intended.
const (
	FactGood    = "good"
	FactNone    = "none" // it is not set up, or does not apply
	FactUnknown = "unknown"
	FactRisk    = "risk"
)

// Facts returns the facts in the order of their fields.
func (s Safety) Facts() []Fact { return []Fact{s.Runs, s.Copies, s.Loss, s.Past, s.Verify, s.Archive} }

// FactHeadings returns the names of the columns that show [Safety.Facts].
func FactHeadings() []string {
	return []string{"Runs on", "Copies", "Would lose", "Past", "Verified", "Archive"}
}

// State returns FactRisk or else FactUnknown if a fact has that state, and otherwise FactGood.
func (s Safety) State() string {
	for _, state := range []string{FactRisk, FactUnknown} {
		if slices.ContainsFunc(s.Facts(), func(f Fact) bool { return f.State == state }) {
			return state
		}
	}
	return FactGood
}

func fact(state, text, detail string) Fact { return Fact{State: state, Text: text, Detail: detail} }

func unknownFact(why string) Fact { return fact(FactUnknown, "unknown", why) }

// safetyCheck derives the Safety of the resource of its context.
type safetyCheck struct{ *Context }

// safety derives the facts of a resource from its summary and its problems.
func (c safetyCheck) safety(r ResourceSummary, problems []Finding) Safety {
	copies := r.Copies
	if copies == nil {
		copies = c.Copies()
	}
	s := Safety{WantedCopies: copies.Wanted, Verify: verifyFact(r.Verify)}
	if s.WantedCopies == 0 {
		s.WantedCopies = len(copies.Replicas)
	}
	switch {
	case c.Silent(c.Node) || c.TreeFault(c.Node) != "":
		f := unknownFact(c.Node + " has no current state of the cluster")
		s.Runs = f
		s.Copies = f
		s.Loss = f
		s.Past = f
		s.Verify = f
		s.Archive = f
	case trust.KeepsDeleted(c.Tree, c.Resource(), c.Node): // the links of the other members are out of date
		own := ResourceSummary{Snapshots: c.Snapshots(c.Node), Timelines: c.Timelines(c.Node), Archives: c.Archives(c.Node)}
		s.Runs = fact(FactNone, "deleted", "the other nodes have deleted the resource")
		s.Copies = fact(FactRisk, "last copy", c.Node+" protects the last copy")
		s.Loss = fact(FactNone, "-", "there is no primary")
		s.Past = c.pitrFact(own)
		s.Archive = archiveFact(own, problems)
	default:
		s.Runs = c.runsFact(r)
		s.Copies = copiesFact(copies, s.WantedCopies)
		s.SoundCopies = &copies.Sound
		l := c.loss(r, copies)
		s.Loss = l.Fact
		s.LossBytes = l.bytes
		s.SilentLossBytes = l.silentBytes
		s.SiteLoss = c.siteLoss(r, copies)
		if s.SiteLoss != nil && s.SiteLoss.Text != s.Loss.Text {
			s.Loss.Detail += ". If the whole site of the primary is lost: " + s.SiteLoss.Detail
		}
		s.Past = c.pitrFact(r)
		s.Archive = archiveFact(r, problems)
	}
	return s
}

// runningPrimaries returns the primaries that answer.
func runningPrimaries(r ResourceSummary) []string {
	running := lists.Filter(r.Members, func(m MemberSummary) bool { return m.Primary && !m.Silent })
	return lists.Map(running, func(m MemberSummary) string { return m.Host })
}

// ServingPrimary returns a reachable primary of the resource; "" if there is none.
func (r ResourceSummary) ServingPrimary() string { return cmp.Or(runningPrimaries(r)...) }

func (c safetyCheck) runsFact(r ResourceSummary) Fact {
	running := runningPrimaries(r)
	switch p := c.Designated(); {
	case len(running) > 1:
		return fact(FactRisk, strings.Join(running, ", "), "several nodes are primary")
	case len(running) == 1:
		p = running[0]
		for _, o := range r.Openings {
			if o.Writes && o.Forwarded && !o.Silent && !o.Stale && !o.Waits {
				return fact(FactGood, o.Host+" via "+p, o.Host+" writes through the primary "+p)
			}
		}
		return fact(FactGood, p, p+" is primary")
	case p == "":
		return fact(FactNone, "no node", "no primary is designated")
	case c.Silent(p) && !c.Contact(p).Ended:
		return unknownFact("the primary " + p + " is unreachable")
	default:
		return fact(FactRisk, "no node", "the designated primary "+p+" does not serve the resource")
	}
}

func copiesFact(copies *CopiesReport, wanted int) Fact {
	if len(copies.Replicas) == 0 {
		return fact(FactRisk, "none", "no member has a copy that can be primary")
	}
	states := lists.Map(copies.Replicas, func(x CopyReport) string { return x.Host + ": " + copyStateText(pool.CopyState(x.State)) })
	f := fact(FactGood, fmt.Sprintf("%d of %d", copies.Sound, wanted), strings.Join(states, ", "))
	if copies.Sound < wanted {
		f.State = FactRisk
	}
	return f
}
