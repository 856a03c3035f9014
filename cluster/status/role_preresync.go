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

// KeptStateReport describes the pre-resync snapshot of a member, which allows a failover during its resync.
type KeptStateReport struct {
	Host      string  `json:"host"`
	State     string  `json:"state"` // kept, restoring or lost
	Position  string  `json:"position"`
	Age       float64 `json:"age_seconds"`     // of its last write
	UsedBytes int64   `json:"used_bytes"`      // 0 unless it is kept
	Wrong     bool    `json:"wrong,omitempty"` // a scrub had found its content different
	Problem   string  `json:"problem"`         // why it is lost, or why its last restore has failed
}

// preResyncSnapshots returns the states of those members that are not consistent now, and were before their sync.
func preResyncSnapshots(c *Context, members []string) (list []KeptStateReport) {
	for _, host := range members {
		link := schema.KeptState.Of(c.Resource(), host)
		v := link.Get(c.Tree)
		if v.Phase == "" || v.Phase == schema.StateRestored || c.Synced(host) || c.Unconfirmed(host) {
			continue
		}
		r := KeptStateReport{Host: host, State: string(v.Phase), Position: v.At, Age: *wording.Seconds(c.Since(v.Time, link.Path)),
			Wrong: v.Wrong, Problem: v.Why}
		if v.Phase == schema.StateKept {
			r.UsedBytes = v.Bytes
		}
		list = append(list, r)
	}
	return list
}

// usableMember returns the best reachable member that is consistent and may serve; "" if there is none.
func usableMember(x *finder) string {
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
func lacksSuccessor(x *finder) bool {
	return usableMember(x) == "" ||
		slices.ContainsFunc(x.Findings, func(f Finding) bool { return f.in(withoutSuccessor) })
}

// qualifySyncFindings corrects the effect of the resync of a member that has a pre-resync snapshot.
func qualifySyncFindings(x *finder, member, primary string) {
	effect := member + " can be promoted only with its pre-resync snapshot"
	if x.Silent(primary) && !lacksSuccessor(x) {
		effect = "if " + primary + " stays down, run marsadm failover on " + usableMember(x) + ", which is consistent. " + effect
	}
	for i := range x.Findings {
		f := &x.Findings[i]
		isOfSync := strings.Contains(f.Name, "sync") || f.Is(CondNotConsistent)
		if f.About == member && isOfSync {
			f.Effect = strings.Replace(f.Effect, member+" cannot be promoted", effect, 1)
		}
	}
}

// findPreResyncSnapshots reports the pre-resync snapshots of the members that are reachable. It follows the findings
// about the primary.
func findPreResyncSnapshots(x *finder, states []KeptStateReport) {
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
		condition := condStateKept
		switch {
		case x.Silent(s.Host) || trust.IsBackup(x.Tree, s.Host):
			continue
		case s.State == string(schema.StateLost):
			condition = condKeptStateLost
		case s.State == string(schema.StateRestoring):
			condition = CondKeptStateRestoring
		case !mayServe(x.Tree, x.Res, s.Host):
			continue
		case s.Problem != "":
			condition = CondKeptStateFailed
		case s.Host == best && lacksSuccessor(x):
			condition = condKeptStateOnly
		}
		if condition != condKeptStateLost {
			qualifySyncFindings(x, s.Host, primary)
		}
		x.Add(condition, schema.KeptState.Of(x.Res, s.Host).Path, "member", s.Host, "age", wording.SpanText(s.Age),
			"size", wording.Bytes(s.UsedBytes), "cause", s.Problem)
		if s.Wrong && condition != condKeptStateLost {
			x.Add(condKeptStateWrong, schema.KeptState.Of(x.Res, s.Host).Path, "member", s.Host)
		}
	}
}
