package web

import "mars/cluster/status"

// The metrics of archives and backups. Each member has those of all members, so they outlast the writer.
var (
	archiveNewest = gauge("archive_newest_age_seconds",
		"Age of the newest moment that can be restored from the archive of a member; 0 if that is the present.", "resource", "replica")
	archiveOldest = gauge("archive_oldest_age_seconds", "Age of its oldest moment.", "resource", "replica")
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
