package schema

import "mars/internal/format/value"

// Guests tells a migration whether its guest is the only user of a resource.
var Guests = ofMember("resource-R/guests-H", jsonType[GuestList]("JSON object"), marsdAnd("the hook of libvirt"), Ours|Expires,
	"the virtual machines that use R on H")

// GuestList has the virtual machines that use a resource on one host.
type GuestList struct {
	Names   []string    `json:"names,omitempty"` // NAME or NAME/UUID of the first two
	Boot    string      `json:"boot"`            // marsd removes the names of an earlier boot
	Changed value.Stamp `json:"changed"`         // when a guest last started or ended
}
