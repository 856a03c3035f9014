package schema

import "mars/internal/storage/extent"

// The ranges whose content no member could supply.
var (
	Lost = ofMember("resource-R/actual-H/lost", jsonType[LostRanges]("JSON object"), marsd, Ours,
		"the [lost sectors](../storage/SECTORS.md) of the copy of H; since version 0.6")
	LostFile = ofMember("resource-R/local-H/lost", file, marsd, EndsWithMember,
		"all lost sectors of the disk of H ([LOST-FORMAT](LOST-FORMAT.md)); since version 0.6")
	InheritedLoss = ofResource("resource-R/defaults/inherited-loss", jsonType[LossOrder]("JSON object"), by("clone, restore"), Ours,
		"the ranges that the source of an incomplete clone lacks. Each member records them as lost; since version 0.6")
)

// LossOrder is the value of InheritedLoss.
type LossOrder struct {
	Token  string        `json:"token"` // the request counts while this is that of the CloneOrder
	Ranges extent.Ranges `json:"ranges"`
}

// LostRanges is the value of Lost.
type LostRanges struct {
	Bytes int64         `json:"bytes"` // of all ranges
	First extent.Ranges `json:"first"` // as many as a link holds

	Inherited string `json:"inherited,omitempty"` // the token of the LossOrder that the member has carried out
}

// MaxLostRanges is how many ranges with the largest numbers fit into a link.
const MaxLostRanges = 20

// LostRangesOf returns the value for the bad blocks of a copy.
func LostRangesOf(all extent.Ranges) LostRanges {
	return LostRanges{Bytes: all.Bytes(), First: all[:min(len(all), MaxLostRanges)]}
}
