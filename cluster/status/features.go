package status

import (
	"time"

	"mars/cluster/internal/admission/trust"
	"mars/cluster/internal/archive/archivestatus"
	"mars/cluster/internal/auto/autostatus"
	"mars/cluster/internal/past/paststatus"
	"mars/cluster/internal/pool/poolstatus"
	"mars/cluster/internal/remote/remotestatus"
	"mars/cluster/internal/role/rolestatus"
	"mars/cluster/internal/state/condition"
	"mars/cluster/internal/state/diskstate"
	"mars/cluster/internal/verify/verifystatus"
	"mars/cluster/internal/volumes/volumestatus"
	"mars/internal/format/verifyreport"
)

// The parts of reports that the features fill.
type (
	VolumeReport         = volumestatus.VolumeReport
	SnapshotReport       = paststatus.SnapshotReport
	SnapshotVolumeReport = paststatus.SnapshotVolumeReport
	RehearsalReport      = paststatus.RehearsalReport
	TimelineReport       = paststatus.TimelineReport
	KeptStateReport      = rolestatus.KeptStateReport
	ArchiveReport        = archivestatus.ArchiveReport
	OpeningReport        = remotestatus.OpeningReport
	AutoFailoverReport   = autostatus.FailoverReport
	TakeoverReport       = autostatus.TakeoverReport
	SavedWrites          = autostatus.SavedWrites
	VotersReport         = autostatus.VotersReport
	PoolReport           = poolstatus.PoolReport
	CopiesReport         = poolstatus.CopiesReport
	CopyReport           = poolstatus.CopyReport
)

// Snapshots returns the snapshots of the resource on these hosts, those of each host by age.
func (c *Context) Snapshots(hosts ...string) []SnapshotReport {
	return paststatus.Snapshots(c.view(), hosts...)
}

// Timelines returns the past of those of the hosts that have retention.
func (c *Context) Timelines(hosts ...string) []TimelineReport {
	return paststatus.Timelines(c.view(), hosts...)
}

// Archives returns the continuous archives and the last backups of these hosts.
func (c *Context) Archives(hosts ...string) []ArchiveReport {
	return archivestatus.Reports(c.view(), hosts...)
}

// Verify returns the results and the progress of verify; nil if none was ever ordered or scheduled.
func (c *Context) Verify() *verifyreport.Report { return verifystatus.Report(c.view()) }

// Copies reports on the copies of the resource.
func (c *Context) Copies() *CopiesReport { return poolstatus.Copies(c.view()) }

// view returns what the features read of the context.
func (c *Context) view() *condition.View {
	return &condition.View{Facts: facts{c}, Tree: c.Tree, Node: c.Node, Res: c.Resource(), Now: c.Now, Real: c.Real, Root: c.Root, Rows: byName}
}

// facts adds the methods of condition.Facts that are not public.
type facts struct{ *Context }

func (c facts) Silence(host string) time.Duration { return c.Contact(host).Silence }
func (c facts) SplitBrain() bool                  { return c.Split().Found }
func (c facts) Synced(host string) bool           { return Unsynced(c.Tree, c.Resource(), host) == nil }
func (c facts) Unconfirmed(host string) bool      { return Unconfirmed(c.Tree, c.Res, host) }

func (c facts) Faulty(host string) bool {
	storageFails := diskstate.Fails(c.Tree, c.Resource(), host) || DiskFault(c.Tree, c.Resource(), host) != "" || c.TreeFault(host) != ""
	if storageFails {
		return true
	}
	cannotReplay := c.BehindHole(host) != "" || c.refusedLog(host) != ""
	return cannotReplay || (c.SplitBrain() && diverged(c.history(), host, c.Designated()))
}

func (c facts) SoundCopy(except string) (best string) {
	var rest int64
	for _, m := range Members(c.Tree, c.Res) {
		if m == except || trust.IsBackup(c.Tree, m) {
			continue
		}
		sound := c.Alive(m) && !c.Faulty(m) && c.Consistent(m, true)
		if !sound || c.SplitBrain() {
			continue
		}
		if left := c.Amounts(m).WorkRest(); best == "" || left < rest {
			best, rest = m, left
		}
	}
	return best
}

func (c facts) BestCopy(except string) (best string) {
	best = c.SoundCopy(except)
	if best == "" {
		best, _, _ = FullestCopy(c.Tree, c.Resource(), except)
	}
	return best
}
