package status

import (
	"fmt"
	"math"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// This file has what status tells about automatic failover although it is no present problem.

// notableAlone is the time without a standby that status mentions. The first enrolment, or a handover, takes less.
const notableAlone = 5 * time.Second

// noStandbyShare returns the share of the last day in which a record has had no standby.
func noStandbyShare(c *Context, record schema.RoleRecord) float64 {
	if record.Alone.Until == 0 && record.Holder != "" { // release 0.5 has made the last change
		record.Alone.Until = schema.Role.Of(c.Resource(), record.Holder).Read(c.Tree).Stamp
	}
	return failover.TimeAlone(record, c.Now).Round(time.Second).Seconds() / failover.AloneWindow.Seconds()
}

// AloneText tells for which share of the last day no standby has existed; "" if that is negligible.
func AloneText(r *AutoFailoverReport) string {
	seconds := math.Round(r.NoStandbyShare * failover.AloneWindow.Seconds())
	if seconds < notableAlone.Seconds() {
		return ""
	}
	return fmt.Sprintf("had no standby for %.2f %% of the last day (%s)", 100*r.NoStandbyShare, wording.RoughSpan(seconds))
}

// lacksFormerUser reports whether the holder has taken over a device that was in use, and serves it to no user.
func lacksFormerUser(c *Context, record schema.RoleRecord) bool {
	last, automatic := failover.AutomaticOf(record)
	serves := c.is(schema.IsPrimary, record.Holder) && !c.Silent(record.Holder)
	return automatic && last.InUse && serves && !remote.HasUser(c.Tree, c.Resource(), record.Holder)
}

// missingUserNote returns the note of status about the resources with UserMissing.
func missingUserNote(resources []string) string {
	return "the device of " + wording.List(resources) + " was in use before the failover, and is unused now: " +
		"start the application on the new primary"
}
