package status

import (
	"fmt"
	"strings"

	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
)

// badBlockConditions is the part of Conditions about ranges that no member could supply.
var badBlockConditions table

// The conditions of badBlockConditions.
var (
	condSectorsLost = badBlockConditions.add("sectors-lost", Critical, "",
		"{amount} of data are lost, because no reachable member can read them: {ranges}",
		"reads of these ranges fail until a client overwrites them, or an absent member returns with the data. "+
			"The manual page SECTORS shows how to find the affected files. "+
			"The action scrubs the copies for further bad sectors",
		"marsadm verify {res}", "{host}")
	condCopyLacksSectors = badBlockConditions.add("copy-lacks-sectors", Warning, "",
		"the copy of {member} lacks {amount} that no member could supply: {ranges}",
		"after a failover to {member}, reads of these ranges can fail. "+
			"marsd fetches them as soon as {member} replicates from a member that has them",
		"marsadm up {res}", "{member}")
)

// LostReport has the lost ranges of one copy.
type LostReport struct {
	Host   string      `json:"host"`
	Bytes  int64       `json:"lost_bytes"` // of all ranges
	Ranges []LostRange `json:"ranges"`     // the first ones; the log of marsd has all
}

// LostRange is a lost part of a device.
type LostRange struct {
	Device string `json:"device"`
	Offset int64  `json:"offset_bytes"`
	Length int64  `json:"length_bytes"`
}

// badBlocks returns a report for each member whose copy has lost ranges.
func badBlocks(c *Context, members []string) (list []LostReport) {
	for _, m := range members {
		published := member.BadBlocksOf(c.Tree, c.Resource(), m)
		if published.Bytes <= 0 {
			continue
		}
		report := LostReport{Host: m, Bytes: published.Bytes, Ranges: []LostRange{}}
		layout := schema.Layout.Of(c.Resource()).Get(c.Tree)
		for _, r := range published.First {
			for p := range layout.Pieces(r.Off, r.Len) {
				if !p.Hole {
					report.Ranges = append(report.Ranges, LostRange{volume.DeviceName(c.Resource(), p.Volume), p.Off, p.Len})
				}
			}
		}
		list = append(list, report)
	}
	return list
}

// rangesText lists the ranges in words.
func (r LostReport) rangesText() string {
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

// findBadBlocks reports the lost ranges of the primary, and the copies that lack further ones.
func findBadBlocks(x *finder, reports []LostReport) {
	for _, r := range reports {
		primary := schema.DesignatedOrLast(x.Tree, x.Res)
		link := schema.Lost.Of(x.Res, r.Host).Path
		values := []string{"member", r.Host, "amount", wording.Bytes(r.Bytes), "ranges", r.rangesText()}
		if r.Host == primary {
			x.Add(condSectorsLost, link, values...)
		} else if member.BadBlocksOnlyOn(x.Tree, x.Res, primary, []string{r.Host}) != nil && !x.Silent(r.Host) {
			x.Add(condCopyLacksSectors, link, values...)
		}
	}
}
