package schema

// The IDs of resources and memberships, and the commands that end them.
var (
	ResourceID = ofResource("resource-R/id", count, marsdAnd("create-resource"), Ours|KeptWhilePrimary,
		"the ID of R; a later resource of that name has a higher one. Missing: an older release has created R, and the ID is 0")
	MemberID = ofMember("resource-R/actual-H/membership", jsonType[Member]("JSON object"),
		marsdAnd("create-resource, join-resource"), Ours|KeptWhileOpen|OwnPosition,
		"the ID of the membership of H and that of its resource, and the command that begins it until that has finished")
	Held = ofMember("resource-R/local-H/held", jsonType[HeldMember]("JSON object"), marsd, 0,
		"the membership to which the open disk, the snapshots and the files in this directory belong. "+
			"The next one begins when marsd has released it")
	HoldsMembers = ofHost("actual-H/holds-members", text, marsd, Ours,
		"while this link equals `buildtag`, H has maintained `local-H/held`. Versions with `capability` always do")
	FormerDevices = ofHost("actual-H/former-devices", list, marsd, Ours,
		"resources of which H is no longer a member, while a client still has the device open")
	Deleted = ofResource("resource-R/defaults/deleted", count, by("delete-resource"), Ours|MergedFirst,
		"the resource with this ID, and each earlier one of that name, was deleted at the time of the link; 1 if the ID is not known. "+
			"Without it a live member sets its links again")
	Deleting = ofResource("resource-R/defaults/deleting", jsonType[Ending]("JSON object"), marsdAnd("delete-resource"), Ours,
		"delete-resource has not finished. Once `deleted` is newer, the node of the command completes it; before, `up` cancels it")
	Leaving = ofMember("resource-R/defaults/leaving-H", jsonType[Ending]("JSON object"), marsdAnd("leave-resource"), Ours,
		"likewise for the membership of H, which ends with the tombstone of `data-H`")
)

// DeletedWithoutID is the value of Deleted that older releases write. All IDs are higher.
const DeletedWithoutID = 1

// Member identifies a membership. The IDs of older releases are 0.
type Member struct {
	ID       int64 `json:"id"`
	Resource int64 `json:"resource"`

	// These exist until the command that begins the membership has written all links.
	Command  string   `json:"command,omitempty"` // CreateCommand or JoinCommand
	Args     []string `json:"args,omitempty"`    // after the name of the resource; none if they are too long for a link
	FirstLog int      `json:"log,omitempty"`     // of a new resource
}

// The commands that begin a membership.
const (
	CreateCommand = "create-resource"
	JoinCommand   = "join-resource"
)

// Finished returns the value for a membership that has all its links.
func (m Member) Finished() Member { return Member{ID: m.ID, Resource: m.Resource} }

// HeldMember is the membership for which marsd works.
type HeldMember struct {
	ID       int64     `json:"id"`
	Resource int64     `json:"resource"`
	Phase    HeldPhase `json:"phase"`
}

// HeldPhase tells how far marsd has carried out the end of a membership.
type HeldPhase string

// The phases.
const (
	HeldActive   HeldPhase = "active"
	HeldInUse    HeldPhase = "in-use"   // the membership has ended, but a client has its device open
	HeldClosing  HeldPhase = "closing"  // marsd writes back, closes and cleans up
	HeldReleased HeldPhase = "released" // the link stays only while the node keeps the recovery window of the membership
)

// Ending describes a command that ends a resource or a membership.
type Ending struct {
	ID       int64    `json:"id"`                 // of that resource or membership
	Node     string   `json:"node"`               // the node on which the command runs
	Detached []string `json:"detached,omitempty"` // the members whose disks the command closes first
}
