package status

import (
	"time"

	"mars/cluster/internal/finding"
	"mars/cluster/internal/model/member"
	"mars/internal/format/verifyreport"
)

// The parts of reports that the features fill.
type (
	VolumeReport         = finding.VolumeReport
	SnapshotReport       = finding.SnapshotReport
	SnapshotVolumeReport = finding.SnapshotVolumeReport
	RehearsalReport      = finding.RehearsalReport
	TimelineReport       = finding.TimelineReport
	KeptStateReport      = finding.KeptStateReport
	ArchiveReport        = finding.ArchiveReport
	OpeningReport        = finding.OpeningReport
	AutoFailoverReport   = finding.FailoverReport
	TakeoverReport       = finding.TakeoverReport
	SavedWrites          = finding.SavedWrites
	VotersReport         = finding.VotersReport
	PoolReport           = finding.PoolReport
	CopiesReport         = finding.CopiesReport
	ForecastReport       = finding.ForecastReport
	LostReport           = finding.LostReport
	LostRange            = finding.LostRange
	ServiceReport        = finding.ServiceReport
	CopyReport           = finding.CopyReport
)

// Snapshots returns the snapshots of the resource on these hosts, those of each host by age.
func (c *Context) Snapshots(hosts ...string) []SnapshotReport {
	return finding.Snapshots(c.view(), hosts...)
}

// Timelines returns the recovery window of those of the hosts that have retention.
func (c *Context) Timelines(hosts ...string) []TimelineReport {
	return finding.Timelines(c.view(), hosts...)
}

// Archives returns the continuous archives and the last backups of these hosts.
func (c *Context) Archives(hosts ...string) []ArchiveReport {
	return finding.Archives(c.view(), hosts...)
}

// Verify returns the results and the progress of scrubs; nil if none was ever requested or scheduled.
func (c *Context) Verify() *verifyreport.Report { return finding.Verify(c.view()) }

// Copies reports on the copies of the resource.
func (c *Context) Copies() *CopiesReport { return finding.Copies(c.view()) }

// view returns what the features read of the context.
func (c *Context) view() *finding.View {
	return &finding.View{Facts: facts{c}, Tree: c.Tree, Node: c.Node, Res: c.Resource(), Now: c.Now, Real: c.Real, Root: c.Root, Rows: byName}
}

// facts adds the methods of finding.Facts that are not public.
type facts struct{ *Context }

func (c facts) Silence(host string) time.Duration { return c.Contact(host).Silence }
func (c facts) SplitBrain() bool                  { return c.Split().Found }

func (c facts) Member(host string) member.State { return c.members().State(host) }
