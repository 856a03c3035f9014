package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mars/cluster/model/policy"
	"mars/cluster/model/verifystate"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/logfile"
)

// archiveConditions is the part of Conditions about archives and backups.
var archiveConditions table

// The conditions of archiveConditions.
var (
	condArchiveBehind = archiveConditions.add("archive-behind", Warning, "",
		"the archive of {member} in {target} {lacks}: {cause}",
		"newer writes are not in the archive, and are lost if all copies fail. "+
			"Clients and replication are not affected. The archive catches up by itself, without a gap as long as the "+
			"recovery window of {member} has the writes",
		"marsadm archive wait {res}", "{member}", effectOfSilence)
	condArchiveFailing = archiveConditions.add("archive-failing", Warning, "",
		"{member} cannot maintain its archive in {target}: {cause}",
		"new writes may not be archived, object locks may expire, and expired recovery points may not be deleted",
		"marsadm archive wait {res}", "{member}")
	condArchiveGap = archiveConditions.add("archive-gap", Warning, "", "the archive of {member} in {target} has a gap: {cause}",
		"points in time within the gap cannot be restored, nor earlier ones that need a lost object. "+
			"The action shows how far back the recovery window of {member} reaches; a longer retention there bridges "+
			"longer outages. This warning clears after a day, or when you repeat set-archive",
		"marsadm timeline {res}", "{member}")
	condBackupDamaged = archiveConditions.add("backup-damaged", Warning, "",
		"the last backup of {member} in {target} is not intact: {cause}",
		"a restore from it can fail, or return wrong blocks. "+
			"The next backup, with the usual key and credentials, stores these blocks again",
		"marsadm backup {res} {target}", "{member}")
	condBackupOld = archiveConditions.add("backup-old", Warning, "",
		"the last backup of {member} in {target} is older than its --max-age of {cause}",
		"newer writes are in no backup there, and are lost if all copies fail",
		"marsadm backup {res} {target}", "{member}")
)

// ArchiveReport is a continuous archive, or the last backup of a member in a target. Ages are null while the target has
// no recovery point.
type ArchiveReport struct {
	Host      string   `json:"host"`
	Target    string   `json:"target"`
	Keep      int64    `json:"keep_seconds"` // 0 for a backup
	Daily     int      `json:"daily_days"`
	Interval  int64    `json:"interval_seconds"`
	NewestAge *float64 `json:"newest_age_seconds"` // of the newest recovery point that can be restored; 0: that is the present
	ExactAge  *float64 `json:"exact_age_seconds"`  // from then on it has each write
	OldestAge *float64 `json:"oldest_age_seconds"`
	Position  string   `json:"position"` // of the newest recovery point
	Gap       string   `json:"gap"`      // the cause of a recent gap
	Problem   string   `json:"problem"`
}

// Archives returns the archives and the last backups of some hosts.
func (c *Context) Archives(hosts ...string) (list []ArchiveReport) {
	for _, host := range hosts {
		states := []schema.ArchiveState{schema.Archived.Of(c.Resource(), host).Get(c.Tree)}
		for _, b := range policy.Backups(c.Tree, c.Resource(), host) {
			b.From = cmp.Or(b.From, b.To)
			states = append(states, b.ArchiveState)
		}
		for i, s := range states {
			link, backup := schema.Archived.Of(c.Resource(), host), i > 0
			if backup {
				link = schema.BackedUp.Of(c.Resource(), host)
			}
			if at, err := logfile.ParsePosition(s.At); backup && err == nil && verifystate.CheckRecoveryWindow(c.Tree, c.Resource(), host, at) != nil {
				s.Problem = cmp.Or(s.Problem, "a scrub has found that the copy of "+host+" differs")
			}
			if s.LostBytes > 0 && s.Problem == "" {
				s.Problem = policy.LacksSectors
			}
			if s.Keep == 0 && s.To == 0 && (s.Problem == "" || !backup) {
				continue
			}
			r := ArchiveReport{Host: host, Target: s.Target, Keep: s.Keep, Daily: s.Daily, Interval: s.Interval,
				Position: cmp.Or(s.StoredAs, s.At), Gap: s.Gap, Problem: s.Problem}
			if s.To != 0 {
				newest := c.Since(s.To, link.Path)
				if s.Current {
					newest = 0
					if c.Silent(host) {
						newest = c.Silence(host)
					}
				}
				r.NewestAge = wording.Seconds(newest)
				r.ExactAge = wording.Seconds(c.Since(s.From, link.Path))
				r.OldestAge = wording.Seconds(c.Since(s.Oldest, link.Path))
			}
			list = append(list, r)
		}
	}
	return list
}

// ArchivePolicyText returns in words what an archive keeps.
func ArchivePolicyText(keep time.Duration, daily int) string {
	text := "every write of " + input.FormatSpan(keep)
	if daily > 0 {
		text += fmt.Sprintf(", and a daily recovery point for %d days", daily)
	}
	return text
}

// String returns the report in words.
func (r ArchiveReport) String() string {
	place := fmt.Sprintf("%s, by %s, ", r.Target, r.Host)
	switch {
	case r.NewestAge == nil && r.Keep == 0:
		return "last backup: " + place + "none can be restored"
	case r.NewestAge == nil:
		return "archive: " + place + "no recovery point yet"
	case r.Keep == 0:
		return "last backup: " + place + wording.SpanText(*r.NewestAge) + " ago"
	}
	text := "archive: " + place + "every write from " + wording.SpanText(*r.ExactAge) + " ago up to now"
	if *r.NewestAge >= 1 {
		text = text[:len(text)-len("now")] + wording.SpanText(*r.NewestAge) + " ago"
	}
	if *r.OldestAge > *r.ExactAge+1 {
		text += ", oldest recovery point " + wording.SpanText(*r.OldestAge) + " ago"
	}
	return text
}

// archiveBehindAfter is by how much the newest recovery point may be older than the interval of the uploads, in
// seconds.
const archiveBehindAfter = 120

// firstImageLimit is how long an archive can lack a recovery point without a cause. Its link does not change meanwhile.
const firstImageLimit = 24 * time.Hour

// findArchives reports archives that are behind, fail, or have a gap, and backups that are damaged or old.
func findArchives(x *finder, reports []ArchiveReport) {
	for _, r := range reports {
		add := func(condition *Condition, cause, lacks string) {
			x.Add(condition, schema.Archived.Of(x.Res, r.Host).Path, "member", r.Host, "target", r.Target, "cause", cause, "lacks", lacks)
		}
		cause := r.Problem
		if x.Silent(r.Host) {
			cause = r.Host + " is unreachable"
		}
		switch limit := archiveBehindAfter + r.Interval + schema.ReplayDelay.Of(x.Res, r.Host).Get(x.Tree); {
		case r.Keep == 0:
			findBackup(x, r, reports)
		case r.NewestAge == nil && cause != "":
			add(condArchiveBehind, cause, "has no recovery point")
		case r.NewestAge == nil && x.Age(x.Stamp(schema.Archived.Of(x.Res, r.Host).Path)) > firstImageLimit:
			add(condArchiveBehind, "its first image takes more than a day", "has no recovery point")
		case r.NewestAge != nil && *r.NewestAge > float64(limit):
			add(condArchiveBehind, cmp.Or(cause, "the member lags, or the upload is slower than the writes"), "ends "+wording.RoughSpan(*r.NewestAge)+" ago")
		case x.Silent(r.Host):
		case cause != "":
			add(condArchiveFailing, cause, "")
		case r.Gap != "":
			add(condArchiveGap, r.Gap, "")
		}
	}
}

// isRetired reports whether the target of a backup is gone, and another one has a later, intact recovery point. That is
// normal for a script that deletes its oldest directory, and for a disk in a safe.
func isRetired(r ArchiveReport, all []ArchiveReport) bool {
	if r.Problem != policy.TargetAway {
		return false
	}
	return slices.ContainsFunc(all, func(other ArchiveReport) bool {
		sound := other.Problem == "" && other.NewestAge != nil
		if !sound || other.Target == r.Target {
			return false
		}
		return r.NewestAge == nil || *other.NewestAge <= *r.NewestAge
	})
}

// findBackup reports the last backup of a member. Members can take turns, so each one in that target counts for its
// age.
func findBackup(x *finder, r ArchiveReport, all []ArchiveReport) {
	link := schema.BackedUp.Of(x.Res, r.Host)
	hasSound := func(within float64) bool {
		return slices.ContainsFunc(all, func(o ArchiveReport) bool {
			return o.Target == r.Target && o.Problem == "" && o.NewestAge != nil && *o.NewestAge < within
		})
	}
	limit := policy.BackupIn(x.Tree, x.Res, r.Host, r.Target).MaxAge
	if limit == 0 && isRetired(r, all) {
		return
	}
	if r.Problem != "" {
		x.Add(condBackupDamaged, link.Path, "member", r.Host, "target", r.Target, "cause", r.Problem)
	} else if limit > 0 && !hasSound(float64(limit)) {
		x.Add(condBackupOld, link.Path, "member", r.Host, "target", r.Target, "cause", input.FormatSpan(time.Duration(limit)*time.Second))
	}
}
