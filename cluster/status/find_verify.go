package status

import (
	"strings"

	"mars/internal/format/schema"
	"mars/internal/format/verifyreport"
)

// verifyConditions are found by verify. They do not explain why a replica is behind.
var verifyConditions = []string{"copy-differs", "copies-differ", "copy-unreadable", "verify-overdue"}

// verify reports the copies that differ or cannot be read, and those that the schedule has not proven equal.
func (x *finder) verify() {
	if x.r.Verify == nil {
		return
	}
	var tied, overdue []verifyreport.Copy
	for _, c := range x.r.Verify.Copies {
		link := schema.Verified.Of(x.res(), c.Host).Path
		switch {
		case c.Overdue:
			overdue = append(overdue, c)
		case c.Defect == nil:
		case c.Defect.Kind == schema.DefectTie:
			tied = append(tied, c)
		case c.Defect.Kind == schema.DefectUnreadable:
			x.add("copy-unreadable", link, "member", c.Host, "defect", defectText(c.Defect))
		default:
			x.add("copy-differs", link, "member", c.Host, "ranges", rangesText(c.Defect))
		}
	}
	if len(tied) > 0 {
		x.add("copies-differ", schema.Verified.Of(x.res(), tied[0].Host).Path, "members", hostsOf(tied),
			"ranges", rangesText(tied[0].Defect))
	}
	if len(overdue) > 0 {
		hint := ""
		for _, c := range overdue {
			if c.Reason != "" {
				hint = ". Last time " + c.Host + " was " + c.Text
				break
			}
		}
		x.add("verify-overdue", schema.VerifyInterval.Of(x.res()).Path, "members", hostsOf(overdue),
			"interval", verifyreport.Days(*x.r.Verify.Interval, SpanText), "hint", hint)
	}
}

func hostsOf(copies []verifyreport.Copy) string {
	var hosts []string
	for _, c := range copies {
		hosts = append(hosts, c.Host)
	}
	return strings.Join(hosts, ", ")
}
