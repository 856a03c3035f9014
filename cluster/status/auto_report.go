package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// AutoFailoverReport tells what would happen if the primary failed now.
type AutoFailoverReport struct {
	Switch    string            `json:"switch"` // on, pause or off
	Ready     bool              `json:"ready"`  // one of Standbys would be promoted
	Obstacle  string            `json:"obstacle"`
	Holder    string            `json:"holder"` // of the primary role; empty if it has none
	Fenced    bool              `json:"fenced"`
	Standbys  []string          `json:"standbys"`
	Excluded  map[string]string `json:"excluded"` // why each other member is no standby
	After     float64           `json:"after_seconds"`
	MaxLoss   float64           `json:"max_loss_seconds"` // 0 in mode sync
	Takeovers []TakeoverReport  `json:"takeovers"`        // the last automatic ones, oldest first

	VotersDelay    float64 `json:"voters_delay_seconds,omitempty"` // that slow disks of the voters add to After
	NoStandbyShare float64 `json:"no_standby_day_ratio"`           // the share of the last day without a standby, from 0 to 1
	UserMissing    bool    `json:"user_missing,omitempty"`         // the device had a user before the failover of Holder, and has none now
	MajoritySite   string  `json:"majority_site,omitempty"`        // the site of Holder, if it has most voters and a standby is elsewhere
}

// autoFailover returns nil for a resource without automatic failover.
func autoFailover(c *Context, members []string) *AutoFailoverReport {
	set := schema.AutoFailover.Of(c.Resource()).Get(c.Tree)
	record := failover.RoleRecord(c.Tree, c.Resource(), members)
	if !set.Enabled() && !record.Active() {
		return nil
	}
	limits := failover.Limits(c.Tree, c.Resource())
	r := &AutoFailoverReport{Switch: string(cmp.Or(set.Switch, schema.FailoverOff)), Standbys: []string{}, Excluded: map[string]string{},
		Takeovers: recentFailovers(c, record, members)}
	if record.HeldBy(record.Holder) {
		r.Holder, limits = record.Holder, record.Limits
		r.Fenced = !c.Silent(r.Holder) && schema.FailoverState.Of(c.Resource(), r.Holder).Get(c.Tree).Fenced
		r.addMembers(c, record, members)
		r.UserMissing = lacksFormerUser(c, record)
		r.MajoritySite = r.majoritySite(c)
	}
	r.NoStandbyShare = noStandbyShare(c, record)
	r.After = limits.After.Seconds()
	r.MaxLoss = limits.MaxLoss.Seconds()
	prospect := r.prospect(c)
	r.VotersDelay = (prospect.Delay + failover.PromotionDelay(c.Tree, r.Standbys)).Seconds()
	r.Obstacle = r.obstacle(c, set, members, prospect)
	r.Ready = r.Obstacle == ""
	return r
}

func (r *AutoFailoverReport) addMembers(c *Context, record schema.RoleRecord, members []string) {
	for _, m := range members {
		switch why := failover.WhyNoStandby(c.Tree, c.Resource(), record, m); {
		case m == r.Holder:
		case c.Silent(m):
			r.Excluded[m] = "it does not answer"
		case why == failover.NoMajority:
			r.Excluded[m] = cmp.Or(r.prospect(c).Obstacle, why) // it names the voters
		case why != "":
			r.Excluded[m] = why
		case schema.FailoverState.Of(c.Resource(), m).Get(c.Tree).NoQuorum:
			r.Excluded[m] = "the voters do not answer it"
		default:
			r.Standbys = append(r.Standbys, m)
		}
	}
}

// prospect tells whether the voters could decide without the holder.
func (r *AutoFailoverReport) prospect(c *Context) failover.Prospect {
	return failover.QuorumOf(c.Tree, c.Silent).Without(c.Tree, r.Holder)
}

// majoritySite returns the site of the holder if a standby would survive its loss, but no majority of the voters.
func (r *AutoFailoverReport) majoritySite(c *Context) string {
	site := pool.SiteOf(c.Tree, r.Holder)
	isElsewhere := func(node string) bool { return pool.SiteOf(c.Tree, node) != site }
	voters := failover.QuorumOf(c.Tree, c.Silent).Voters
	hasMajority := 2*len(lists.Filter(voters, isElsewhere)) < len(voters)
	if hasMajority && slices.ContainsFunc(r.Standbys, isElsewhere) {
		return site
	}
	return ""
}

// obstacle returns why no standby would be promoted; "" if one would.
func (r *AutoFailoverReport) obstacle(c *Context, set schema.FailoverSettings, members []string, prospect failover.Prospect) string {
	switch q := failover.QuorumOf(c.Tree, c.Silent); {
	case c.Silent(c.Node):
		return "marsd does not run on " + c.Node + ", so the state is unknown"
	case len(q.Voters) == 0:
		return "the cluster has no voters"
	case !q.Exists:
		return c.Node + " sees no quorum of the voters"
	case !set.Enabled():
		return "automatic failover is being turned off"
	case r.Holder == "" || c.Designated() == "":
		return "the voters have recorded no primary"
	case len(r.Standbys) == 0:
		return "there is no standby (" + r.exclusions(c, members) + ")"
	case set.Switch == schema.FailoverPause:
		return "automatic failover is paused"
	case r.awaitsReboot(c):
		return fmt.Sprintf("%s was stopped cleanly before its standbys had all flushed writes, so they wait up to %g minutes for it",
			r.Holder, failover.RebootGrace.Minutes())
	}
	return prospect.Obstacle
}

// awaitsReboot reports whether each standby waits for the return of the holder.
func (r *AutoFailoverReport) awaitsReboot(c *Context) bool {
	return !slices.ContainsFunc(r.Standbys, func(m string) bool { return !schema.FailoverState.Of(c.Resource(), m).Get(c.Tree).AwaitsReboot })
}

// exclusions tells why the members are no standbys. It names a problem of the voters once, because that concerns all.
func (r *AutoFailoverReport) exclusions(c *Context, members []string) string {
	var list []string
	ofVoters := r.prospect(c).Obstacle
	for _, m := range members {
		why := r.Excluded[m]
		if predicate, aboutMember := strings.CutPrefix(why, "it "); aboutMember {
			why = m + " " + predicate
		} else if why != "" && why != ofVoters {
			why = m + " is excluded, because " + why
		}
		if why != "" && !slices.Contains(list, why) {
			list = append(list, why)
		}
	}
	return cmp.Or(strings.Join(list, "; "), "the resource has no other member")
}

// String answers whether the resource would fail over now.
func (r *AutoFailoverReport) String() string {
	if !r.Ready {
		return "would not fail over: " + r.Obstacle
	}
	text := fmt.Sprintf("would fail over to %s after %s, and lose %s", strings.Join(r.Standbys, " or "), r.afterText(), lossText(r.MaxLoss))
	if r.MajoritySite != "" {
		text += fmt.Sprintf("; nothing fails over if all of site %s is lost, because it has the majority of the voters", r.MajoritySite)
	}
	return text
}

func (r *AutoFailoverReport) afterText() string {
	if r.VotersDelay > 0 {
		return fmt.Sprintf("%g s and about %g s for the slow disks of the voters", r.After, r.VotersDelay)
	}
	return fmt.Sprintf("%g s", r.After)
}

func lossText(bound float64) string {
	if bound == 0 {
		return "no flushed write"
	}
	return fmt.Sprintf("at most %g s of writes", bound)
}

// recentFailover is how long the last failover is shown without saved writes.
const recentFailover = 24 * time.Hour

// Notable returns the last failover if it is recent, and each one whose lost writes are still saved.
func (r *AutoFailoverReport) Notable() (list []TakeoverReport) {
	for i, t := range r.Takeovers {
		if len(t.Saved) > 0 || (i == len(r.Takeovers)-1 && t.Age < recentFailover.Seconds()) {
			list = append(list, t)
		}
	}
	return list
}
