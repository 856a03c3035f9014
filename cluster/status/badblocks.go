package status

import (
	"fmt"
	"strings"

	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
)

// BadBlockConditions is the part of Conditions about ranges that no member could supply.
var BadBlockConditions = []Row{
	{"sectors-lost", FindingCritical, "", "{amount} of data are lost, because no reachable member can read them: {ranges}",
		"reads of these ranges fail until a client overwrites them, or an absent member returns with the data. " +
			"The manual page SECTORS shows how to find the affected files. " +
			"The action scrubs the copies for further bad sectors",
		"marsadm verify {res}", "{host}"},
	{"copy-lacks-sectors", FindingWarning, "", "the copy of {member} lacks {amount} that no member could supply: {ranges}",
		"after a failover to {member}, reads of these ranges can fail. " +
			"marsd fetches them as soon as {member} replicates from a member that has them",
		"marsadm up {res}", "{member}"},
}

// FindingLostReport has the lost ranges of one copy.
type FindingLostReport struct {
	Host   string             `json:"host"`
	Bytes  int64              `json:"lost_bytes"` // of all ranges
	Ranges []FindingLostRange `json:"ranges"`     // the first ones; the log of marsd has all
}

// FindingLostRange is a lost part of a device.
type FindingLostRange struct {
	Device string `json:"device"`
	Offset int64  `json:"offset_bytes"`
	Length int64  `json:"length_bytes"`
}

// BadBlocks returns a report for each member whose copy has lost ranges.
func BadBlocks(c *View, members []string) (list []FindingLostReport) {
	for _, m := range members {
		published := member.BadBlocksOf(c.Tree, c.Res, m)
		if published.Bytes <= 0 {
			continue
		}
		report := FindingLostReport{Host: m, Bytes: published.Bytes, Ranges: []FindingLostRange{}}
		layout := schema.Layout.Of(c.Res).Get(c.Tree)
		for _, r := range published.First {
			for p := range layout.Pieces(r.Off, r.Len) {
				if !p.Hole {
					report.Ranges = append(report.Ranges, FindingLostRange{volume.DeviceName(c.Res, p.Volume), p.Off, p.Len})
				}
			}
		}
		list = append(list, report)
	}
	return list
}

// rangesText lists the ranges in words.
func (r FindingLostReport) rangesText() string {
	var texts []string
	unlisted := r.Bytes
	for _, x := range r.Ranges {
		texts = append(texts, fmt.Sprintf("%d bytes at offset %d of %s", x.Length, x.Offset, x.Device))
		unlisted -= x.Length
	}
	if unlisted > 0 {
		texts = append(texts, fmt.Sprintf("%d bytes that the log of marsd on %s lists", unlisted, r.Host))
	}
	return strings.Join(texts, ", ")
}

// FindBadBlocks reports the lost ranges of the primary, and the copies that lack further ones.
func FindBadBlocks(x *Finder, reports []FindingLostReport) {
	for _, r := range reports {
		primary := schema.DesignatedOrLast(x.Tree, x.Res)
		link := schema.Lost.Of(x.Res, r.Host).Path
		values := []string{"member", r.Host, "amount", wording.Bytes(r.Bytes), "ranges", r.rangesText()}
		if r.Host == primary {
			x.Add("sectors-lost", link, values...)
		} else if member.BadBlocksOnlyOn(x.Tree, x.Res, primary, []string{r.Host}) != nil && !x.Silent(r.Host) {
			x.Add("copy-lacks-sectors", link, values...)
		}
	}
}
