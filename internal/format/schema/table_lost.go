package schema

import "mars/internal/format/extent"

// The ranges whose content no member could supply.
var (
	Lost = ofMember("resource-R/actual-H/lost", jsonType[LostRanges]("JSON object"), marsd, Ours,
		"the [lost ranges](../storage/SECTORS.md) of the copy of H; since version 0.6")
	LostFile = ofMember("resource-R/local-H/lost", file, marsd, EndsWithMember,
		"all lost ranges of the disk of H ([LOST-FORMAT](LOST-FORMAT.md)); since version 0.6")
)

// LostRanges is the value of Lost.
type LostRanges struct {
	Bytes int64         `json:"bytes"` // of all ranges
	First extent.Ranges `json:"first"` // as many as a link holds
}

// maxLostRanges is how many ranges with the largest numbers fit into a link.
const maxLostRanges = 20

// LostRangesOf returns the value for the lost ranges of a copy.
func LostRangesOf(all extent.Ranges) LostRanges {
	return LostRanges{Bytes: all.Bytes(), First: all[:min(len(all), maxLostRanges)]}
}
