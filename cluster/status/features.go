package status

import (
	"time"

	"mars/cluster/model/member"
	"mars/internal/format/schema"
)

// The parts of reports that the features fill.
type (
	VolumeReport         = FindingVolumeReport
	SnapshotReport       = FindingSnapshotReport
	SnapshotVolumeReport = FindingSnapshotVolumeReport
	RehearsalReport      = FindingRehearsalReport
	TimelineReport       = FindingTimelineReport
	KeptStateReport      = FindingKeptStateReport
	ArchiveReport        = FindingArchiveReport
	OpeningReport        = FindingOpeningReport
	AutoFailoverReport   = FindingAutoFailoverReport
	TakeoverReport       = FindingTakeoverReport
	SavedWrites          = FindingSavedWrites
	VotersReport         = FindingVotersReport
	PoolReport           = FindingPoolReport
	CopiesReport         = FindingCopiesReport
	ForecastReport       = FindingForecastReport
	LostReport           = FindingLostReport
	LostRange            = FindingLostRange
	ServiceReport        = FindingServiceReport
	CopyReport           = FindingCopyReport
)

// Snapshots returns the snapshots of the resource on these hosts, those of each host by age.
func (c *Context) Snapshots(hosts ...string) []SnapshotReport {
	return Snapshots(c.view(), hosts...)
}

// Timelines returns the recovery window of those of the hosts that have retention.
func (c *Context) Timelines(hosts ...string) []TimelineReport {
	return Timelines(c.view(), hosts...)
}

// Archives returns the continuous archives and the last backups of these hosts.
func (c *Context) Archives(hosts ...string) []ArchiveReport {
	return Archives(c.view(), hosts...)
}

// Verify returns the results and the progress of scrubs; nil if none was ever requested or scheduled.
func (c *Context) Verify() *schema.VerifyReport { return Verify(c.view()) }

// Copies reports on the copies of the resource.
func (c *Context) Copies() *CopiesReport { return Copies(c.view()) }

// view returns what the features read of the context.
func (c *Context) view() *View {
	return &View{Facts: facts{c}, Tree: c.Tree, Node: c.Node, Res: c.Resource(), Now: c.Now, Real: c.Real, Root: c.Root, Rows: byName}
}

// facts adds the methods of Facts that are not public.
type facts struct{ *Context }

func (c facts) Silence(host string) time.Duration { return c.Contact(host).Silence }
func (c facts) SplitBrain() bool                  { return c.Split().Found }

func (c facts) Member(host string) member.State { return c.members().State(host) }
