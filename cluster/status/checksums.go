package status

import (
	"mars/cluster/model/buildtag"
	"mars/cluster/model/desired"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
)

// checksumConditions is the part of Conditions about the checksums of blocks.
var checksumConditions table

var condChecksumsMissing = checksumConditions.add("checksums-missing", Warning, "",
	"the copy of {member} has no checksums, because its logs need the space",
	"a corrupt block of its disk would stay unnoticed. marsd computes the checksums again when there is space, "+
		"so enlarge the file system of the logs, or keep fewer snapshots and recovery points. The action shows its use",
	"marsadm status {res}", "{member}")

// ChecksumReport tells how much of one copy has checksums.
type ChecksumReport struct {
	Host    string `json:"host"`
	Percent int64  `json:"covered_percent"` // rounded down
	NoSpace bool   `json:"no_space"`        // they were dropped, because the logs need their space
}

// checksums returns a report for each consistent copy; none while checksums are off.
func checksums(c *Context, members []string) (list []ChecksumReport) {
	if !schema.Checksums.Of(c.Resource()).Get(c.Tree) {
		return nil
	}
	for _, m := range members {
		share, exists := schema.ChecksumsCovered.Of(c.Resource(), m).Lookup(c.Tree)
		if exists && buildtag.AllHave(c.Tree, buildtag.Level08, m) { // a downgrade leaves the link
			list = append(list, ChecksumReport{Host: m, Percent: share.Percent, NoSpace: share.NoSpace})
		}
	}
	return list
}

// findChecksums reports the copies that have no space for their checksums. A full file system has a critical
// condition of its own.
func findChecksums(x *finder, reports []ChecksumReport) {
	for _, r := range reports {
		isFull := schema.SpaceLevel.Of(r.Host).Get(x.Tree) >= fetchStopLevel
		if r.NoSpace && !isFull && !x.Silent(r.Host) {
			x.Add(condChecksumsMissing, schema.ChecksumsCovered.Of(x.Res, r.Host).Path, "member", r.Host)
		}
	}
}

// checksums judges the key checksums. The first computation takes hours, so it does not keep apply waiting.
func (j judge) checksums(*desired.Key) setting.Judgment { return j.unless(condChecksumsMissing) }
