package cli

import (
	"time"

	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
)

// copyTime is how long the copy of an event may take before a reader is told of it.
const copyTime = 10 * time.Second

// missingEvents names a node whose events the log of this node may lack.
type missingEvents struct {
	Node  string `json:"node"`
	Cause string `json:"cause"`
}

// findMissingEvents returns the nodes whose latest events this node may not have.
func findMissingEvents(c status.Context, log eventlog.Dir) (list []missingEvents, err error) {
	newest, err := log.Newest()
	if err != nil {
		return nil, err
	}
	for _, host := range status.Hosts(c.Tree) {
		if host == c.Node || trust.StandingOf(c.Tree, host) == trust.Removed {
			continue
		}
		if cause := whyMissing(&c, host, newest[host]); cause != "" {
			list = append(list, missingEvents{Node: host, Cause: cause})
		}
	}
	return list, nil
}

func whyMissing(c *status.Context, host string, copied int64) string {
	announced := schema.NewestEvent.Of(host).Read(c.Tree)
	age := c.Age(announced.Stamp)
	switch {
	case c.Contact(c.Node).Ended || c.Silent(c.Node):
		return "marsd does not run on " + c.Node
	case c.Contact(host).Ended:
		return "marsd does not run there"
	case c.Silent(host):
		return "it is unreachable"
	case !recordsEvents(c, host):
		return "its release has no event log"
	case trust.IsBackup(c.Tree, c.Node):
		return "" // it gets only some events, so the numbers tell nothing
	case int64(announced.V) > copied && age > copyTime && age < eventlog.MinAge: // an older entry can have expired here
		return "they have not been copied to " + c.Node + " yet"
	}
	return ""
}

// recordsEvents reports whether the release of a host has the event log. Each start of such a marsd is an event, so a
// link that is older than the last change of the release was left behind by a downgrade.
func recordsEvents(c *status.Context, host string) bool {
	release := schema.Buildtag.Of(host).Read(c.Tree).Stamp
	return schema.NewestEvent.Of(host).Read(c.Tree).Stamp > release || c.Age(release) < copyTime
}
