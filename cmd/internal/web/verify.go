package web

import (
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// The metrics of scrubs (marsadm verify). Each member reports all copies, because the results are in the tree.
var (
	verifyRunning  = gauge("verify_running", "Whether a scrub (marsadm verify) is requested or running.", "resource")
	verifyInterval = gauge("verify_interval_seconds", "Interval at which scrubs are scheduled.", "resource")
	verifyEqualAge = gauge("verify_equal_age_seconds",
		"Time since a scrub last found the copy of a member equal; missing if none ever has.", "resource", "replica")
	verifyDifferent = gauge("verify_different_bytes",
		"Bytes of the copy of a member that are known to differ or to be unreadable.", "resource", "replica")
	verifyRest = gauge("verify_remaining_bytes", "Bytes that a member still has to read for the running scrub.",
		"resource", "replica")
)

// verify puts the metrics of a resource that has been scrubbed or has a scrub schedule.
func (o out) verify(res string, r *schema.VerifyReport) {
	if r == nil {
		return
	}
	o.putBool(verifyRunning, r.Phase != schema.PhaseIdle, res)
	putIfKnown(o, verifyInterval, r.Interval, res)
	for _, c := range r.Copies {
		putIfKnown(o, verifyEqualAge, c.EqualAge, res, c.Host)
		putIfKnown(o, verifyRest, c.Rest, res, c.Host)
		var different int64
		if c.Defect != nil {
			different = c.Defect.Bytes
		}
		o.put(verifyDifferent, float64(different), res, c.Host)
	}
}

// verified is the state of the scrubs on the page of a resource.
type verified struct {
	Progress string
	Copies   []proof
}

// proof is the result of the scrubs for one copy.
type proof struct {
	Host         string
	Badge        badge
	Outcome, Age string
}

// newVerified returns nil if the resource was never scrubbed and has no schedule.
func newVerified(r *schema.VerifyReport) *verified {
	if r == nil {
		return nil
	}
	v := &verified{Progress: status.Printable(r.Progress)}
	for _, c := range r.Copies {
		p := proof{Host: status.Printable(c.Host), Badge: fine, Outcome: status.Printable(c.Text), Age: "never verified"}
		if c.EqualAge != nil {
			p.Age = "verified " + wording.AgeText(*c.EqualAge) + " ago"
		}
		switch {
		case c.Defect != nil:
			p.Badge = critical
		case c.Overdue || (c.Outcome != schema.CopyEqual && c.Outcome != schema.CopyRepaired):
			p.Badge = warning
		}
		v.Copies = append(v.Copies, p)
	}
	return v
}
