package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// FindingKeptStateReport describes the pre-resync snapshot of a member, which allows a failover during its resync.
type FindingKeptStateReport struct {
	Host      string  `json:"host"`
	State     string  `json:"state"` // kept, restoring or lost
	Position  string  `json:"position"`
	Age       float64 `json:"age_seconds"`     // of its last write
	UsedBytes int64   `json:"used_bytes"`      // 0 unless it is kept
	Wrong     bool    `json:"wrong,omitempty"` // a scrub had found its content different
	Problem   string  `json:"problem"`         // why it is lost, or why its last restore has failed
}

// PreResyncSnapshots returns the states of those members that are not consistent now, and were before their sync.
func PreResyncSnapshots(c *View, members []string) (list []FindingKeptStateReport) {
	for _, host := range members {
		link := schema.KeptState.Of(c.Res, host)
		v := link.Get(c.Tree)
		if v.Phase == "" || v.Phase == schema.StateRestored || c.Synced(host) || c.Unconfirmed(host) {
			continue
		}
		r := FindingKeptStateReport{Host: host, State: string(v.Phase), Position: v.At, Age: *wording.Seconds(c.Since(v.Time, link.Path)),
			Wrong: v.Wrong, Problem: v.Why}
		if v.Phase == schema.StateKept {
			r.UsedBytes = v.Bytes
		}
		list = append(list, r)
	}
	return list
}

// withoutSuccessor are the conditions of a resource whose primary is lost while no other member is consistent.
var withoutSuccessor = []string{"primary-silent-last", "primary-without-disk-alone"}

// usableMember returns the best reachable member that is consistent and may serve; "" if there is none.
func usableMember(x *Finder) string {
	var list []member.Candidate
	for _, host := range x.Members {
		if s := x.Member(host); s.Synced() && !s.Has(member.Protected) {
			list = append(list, member.Candidate{State: s})
		}
	}
	best, _ := member.Best(list)
	return best.Host
}

// lacksSuccessor reports whether the primary is lost, and no reachable member can be promoted.
func lacksSuccessor(x *Finder) bool {
	return usableMember(x) == "" ||
		slices.ContainsFunc(x.Findings, func(f FindingFinding) bool { return slices.Contains(withoutSuccessor, f.Name) })
}

// qualifySyncFindings corrects the effect of the resync of a member that has a pre-resync snapshot.
func qualifySyncFindings(x *Finder, member, primary string) {
	effect := member + " can be promoted only with its pre-resync snapshot"
	if x.Silent(primary) && !lacksSuccessor(x) {
		effect = "if " + primary + " stays down, run marsadm failover on " + usableMember(x) + ", which is consistent. " + effect
	}
	for i := range x.Findings {
		f := &x.Findings[i]
		isOfSync := strings.Contains(f.Name, "sync") || f.Name == "not-consistent"
		if f.About == member && isOfSync {
			f.Effect = strings.Replace(f.Effect, member+" cannot be promoted", effect, 1)
		}
	}
}

// FindPreResyncSnapshots reports the pre-resync snapshots of the members that are reachable. It follows the findings
// about the primary.
func FindPreResyncSnapshots(x *Finder, states []FindingKeptStateReport) {
	if len(states) == 0 {
		return
	}
	var able []string
	for _, s := range states {
		if !x.Silent(s.Host) && s.Problem == "" {
			able = append(able, s.Host)
		}
	}
	primary := cmp.Or(schema.Primary.Of(x.Res).Get(x.Tree), schema.LastPrimary.Of(x.Res).Get(x.Tree))
	best := BestPreResync(x.Tree, x.Res, history.Read(x.Tree, x.Res), primary, able)
	for _, s := range states {
		name := "state-kept"
		switch {
		case x.Silent(s.Host) || trust.IsBackup(x.Tree, s.Host):
			continue
		case s.State == string(schema.StateLost):
			name = "kept-state-lost"
		case s.State == string(schema.StateRestoring):
			name = "kept-state-restoring"
		case !mayServe(x.Tree, x.Res, s.Host):
			continue
		case s.Problem != "":
			name = "kept-state-failed"
		case s.Host == best && lacksSuccessor(x):
			name = "kept-state-only"
		}
		if name != "kept-state-lost" {
			qualifySyncFindings(x, s.Host, primary)
		}
		x.Add(name, schema.KeptState.Of(x.Res, s.Host).Path, "member", s.Host, "age", wording.SpanText(s.Age),
			"size", wording.Bytes(s.UsedBytes), "cause", s.Problem)
		if s.Wrong && name != "kept-state-lost" {
			x.Add("kept-state-wrong", schema.KeptState.Of(x.Res, s.Host).Path, "member", s.Host)
		}
	}
}
