package peers

import (
	"errors"
	"fmt"
	"path"
	"sync"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
)

// A tree that has Config.MaxLinks links takes no new ones with a free name, such as those of administrators. Members,
// their status and their logs can still be added, up to twice the limit, so a flood of links does not stop replication.

// maxBackupLinks is the number of links in a directory from which on a backup node adds none with a free name.
const maxBackupLinks = 2000

// errMergeLimit is the error for links that were left out because there are too many.
var errMergeLimit = errors.New("too many links")

// limit counts the new links of one Batch.
type limit struct {
	m       *Merger
	sender  string
	total   func() int     // links in the tree before the Batch
	added   int            // by the Batch
	inDir   map[string]int // added by a backup node
	refused int
	example string
}

func (m *Merger) newLimit(sender string) *limit {
	return &limit{m: m, sender: sender, total: sync.OnceValue(m.tree.Snapshot().Total)}
}

// allows reports whether there is room for an entry.
func (l *limit) allows(link *incoming) bool {
	tree, most := l.m.tree, l.m.cfg.MaxLinks
	if _, known := tree.Entry(link.Path); known {
		return true
	}
	freeName := link.at.Row == nil || link.at.Key != ""
	backup := trust.IsBackup(tree, l.sender)
	authored := link.at.Row != nil && link.at.Traits.Has(schema.Authored)
	if !freeName || (authored && !backup) {
		most *= 2
	}
	fits := l.total()+l.added < most
	if fits && freeName && backup {
		dir := path.Dir(link.Path)
		if l.inDir == nil {
			l.inDir = make(map[string]int)
		}
		l.inDir[dir]++
		fits = tree.Snapshot().Len(dir)+l.inDir[dir] <= maxBackupLinks
	}
	if fits {
		l.added++
	} else {
		l.refused++
		l.example = link.Path
	}
	return fits
}

func (l *limit) err() error {
	if l.refused == 0 {
		return nil
	}
	return fmt.Errorf("%w: %d new ones are left out, such as %.200q; the limit is %d (max-links), and %d in a directory of a backup node",
		errMergeLimit, l.refused, l.example, l.m.cfg.MaxLinks, maxBackupLinks)
}
