package schema

import "mars/internal/format/value"

// Where the content of a resource comes from.
var (
	Origin = ofResource("resource-R/defaults/origin", jsonType[ContentOrigin]("JSON object"), by("apply, restore"), Ours,
		"the archive from which R descends, and whether R is a restore test. Without `dir`, R began empty beside an archive of its name; "+
			"since version 0.6")
	Unwritten = ofMember("resource-R/actual-H/unwritten", position, marsd, Ours,
		"R began with zeroes in pools, and its logs have only barriers up to this position in a log of H; since version 0.6")
)

// ContentOrigin tells from which directory of a target a resource was restored.
type ContentOrigin struct {
	Creator string `json:"creator,omitempty"` // as in the Placement; the link does not apply to a later resource of that name
	Dir     string `json:"dir,omitempty"`     // "": the resource descends from no archive
	// Last is the time of the last recovery point that Dir had at the restore, by the clock of its writer. A later
	// recovery point there shows that its resource has lived on.
	Last      value.Stamp `json:"last,omitempty"`
	Rehearsal bool        `json:"rehearsal,omitempty"`
}

// OriginOf returns the origin of a resource; nil if none is recorded.
func OriginOf(t Reader, r value.Resource) *ContentOrigin {
	origin, recorded := Origin.Of(r).Lookup(t)
	if !recorded || origin.Creator != Placed.Of(r).Get(t).Creator {
		return nil
	}
	return &origin
}
