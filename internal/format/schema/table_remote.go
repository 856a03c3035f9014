package schema

import (
	"time"

	"mars/internal/format/value"
)

// Remote attachments. A diskless client need not be a member, and a member that has attached the device can leave, so
// the links are not in the directories of a member.
var (
	OpenOrder = ofMember("resource-R/open-H", jsonType[Attachment]("JSON object"), marsdAnd("open-device, close-device"), Ours|Expires,
		"H has the device, whichever node is primary")
	Opened = ofMember("resource-R/opened-H", jsonType[OpenedState]("JSON object"), marsd, Ours|Expires|Authored,
		"the state and the users of the device of `open-H`")
	LiveOrder = ofResource("resource-R/live-handover", jsonType[LiveHandover]("JSON object"), by("primary --live"), Ours,
		"the primary hands over under open devices. It counts while it is newer than the link `primary`")
	Follow = ofResource("resource-R/defaults/follow", onOff, by("set-follow"), Ours,
		"the primary hands over to the attached node that writes, if that node has a replica")
	Serving = ofMember("resource-R/actual-H/serving", jsonType[ServingState]("JSON object"), marsd, Ours,
		"which remote attachment may write to the primary H, and the state of its live handover")
)

// Attachment is the request to have the device on a node.
type Attachment struct {
	ID      uint64 `json:"id,string"`         // a successor has a higher one
	Migrate bool   `json:"migrate,omitempty"` // it succeeds the present user, the source, and gets the right to write when that ends
	Auto    bool   `json:"auto,omitempty"`    // a live handover has made it for the clients of the primary; it ends with them
	Closing bool   `json:"closing,omitempty"`

	Owner       string `json:"owner,omitempty"`        // the guest that migrates. Without one, the first write also takes the right
	FromPrimary bool   `json:"from_primary,omitempty"` // the source uses the device of the primary, and has no attachment
	ReadOnly    bool   `json:"read_only,omitempty"`

	// LooksReadOnly makes the block devices of a ReadOnly attachment read-only. An attachment of the versions up to
	// 0.7 can lack it. Then its devices look writable until it is closed.
	LooksReadOnly bool `json:"looks_read_only,omitempty"`
}

// OpenedState is the state of an Attachment.
type OpenedState struct {
	ID         uint64 `json:"id,string"`
	Primary    string `json:"primary,omitempty"` // gets the requests; "": they wait, or the device is stale
	Writes     bool   `json:"writes,omitempty"`
	Superseded bool   `json:"superseded,omitempty"` // it has had the right to write
	Stale      bool   `json:"stale,omitempty"`
	Problem    string `json:"problem,omitempty"`
	Socket     string `json:"socket,omitempty"` // of the first volume, once all volumes are served
	Device     string `json:"device,omitempty"` // of the first volume, once all volumes have a block device
	OpenCount  int64  `json:"open_count,omitempty"`
	Users      string `json:"users,omitempty"`

	Stalled   bool        `json:"stalled,omitempty"`        // a request waits for long, or has failed at its deadline
	Refuses   bool        `json:"refuses,omitempty"`        // a write of its present users has lacked the right
	Probed    value.Stamp `json:"probed,omitempty"`         // ServingState.Began of the handover for which it has tested its connection
	Unreached bool        `json:"unreached,omitempty"`      // that test has failed
	Counted   uint64      `json:"counted,string,omitempty"` // for this successor the users were counted with the hidden ones
}

// LiveHandover is the request to hand the primary role over under open devices.
type LiveHandover struct {
	To         string        `json:"to"`
	MaxPause   time.Duration `json:"max_pause"`
	Patience   time.Duration `json:"patience"` // the request expires so long after its stamp
	IgnoreSync bool          `json:"ignore_sync,omitempty"`
}

// ServingState is what a primary publishes about attachments.
type ServingState struct {
	Writer  uint64      `json:"writer,string,omitempty"` // 0: the device of the primary
	To      string      `json:"to,omitempty"`            // a live handover to this member runs
	Began   value.Stamp `json:"began,omitempty"`         // when that handover began
	Handed  value.Stamp `json:"handed,omitempty"`        // of the link primary that a live handover has written
	Failed  value.Stamp `json:"failed,omitempty"`        // of the request that has failed last
	Problem string      `json:"problem,omitempty"`       // why the last live handover has failed, or the primary role does not follow

	Counted uint64 `json:"counted,string,omitempty"` // as in OpenedState, for the device of the primary
	Stops   bool   `json:"stops,omitempty"`          // marsd is about to stop, so it must not get the primary role
}
