package web

import "mars/cluster/status"

// The metrics of archives and backups. Each member reports those of all members, so they survive a failure of the
// writer.
var (
	archiveNewest = gauge("archive_newest_age_seconds",
		"Age of the newest recovery point in the archive of a member (its RPO); 0 if the archive is up to date.", "resource", "replica")
	archiveOldest = gauge("archive_oldest_age_seconds", "Age of the oldest recovery point in the archive of a member.", "resource", "replica")
	backupAge     = gauge("backup_age_seconds", "Age of the last backup of a member.", "resource", "replica")
)

func (o out) archives(r *status.Report) {
	backedUp := make(map[string]bool)
	for _, a := range r.Archives {
		if a.Keep == 0 {
			if !backedUp[a.Host] { // its newest one comes first
				putIfKnown(o, backupAge, a.NewestAge, r.Resource, a.Host)
			}
			backedUp[a.Host] = true
			continue
		}
		putIfKnown(o, archiveNewest, a.NewestAge, r.Resource, a.Host)
		putIfKnown(o, archiveOldest, a.OldestAge, r.Resource, a.Host)
	}
}
