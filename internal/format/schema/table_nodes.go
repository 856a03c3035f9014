package schema

import (
	"time"

	"mars/internal/format/value"
)

// Commands for a node or a site. No path of a request names a host, so a backup node cannot make one.
var (
	Drained = ofHost("defaults-H/drained", onOff, by("drain, failback"), Ours,
		"H may be switched off: it gets no new replica, and its copies are not replaced")
	Home = ofResource("resource-R/defaults/home", jsonType[RoleHome]("JSON object"), marsdAnd("failover, drain, failback, primary"), Ours,
		"the member to which `failback` returns the primary role")
	RejoinOrder = ofResourceKey("resource-R/defaults/rejoin-KEY", jsonType[OrderedRejoin]("JSON object"), by("failback"), Ours,
		"the node KEY saves the writes that the primary lacks, and invalidates its replica. It counts while the command renews it")
	RejoinRefused = ofMember("resource-R/actual-H/rejoin-refused", jsonType[RefusedRejoin]("JSON object"), marsd, Ours,
		"why H has not carried out `rejoin-KEY`")
	LostTime = ofMember("resource-R/actual-H/lost-time", jsonType[MeasuredLoss]("JSON object"), marsd, Ours,
		"the data at risk: the period in which an unreachable primary wrote the log that H lacks")
	LastFailover = ofMember("resource-R/actual-H/last-failover", jsonType[FailoverRecord]("JSON object"), marsd, Ours,
		"the last failover to H, from which marsd makes its events, also after a kill; since version 0.8")
)

// RoleHome is the member from which a failover or a drain has taken the primary role.
type RoleHome struct {
	Node    string   `json:"node"`
	Holders []string `json:"holders"` // the link counts while one of them was designated last
}

// OrderedRejoin names the branch that a member has to leave.
type OrderedRejoin struct {
	ID      value.Stamp `json:"id"`
	Primary string      `json:"primary"`
	Bytes   int64       `json:"bytes,omitempty"` // the most log that it may discard
}

// RefusedRejoin is the answer to an OrderedRejoin that has failed.
type RefusedRejoin struct {
	ID      value.Stamp `json:"id"`
	Problem string      `json:"problem"`
}

// MeasuredLoss is an upper limit for the time in which the log after a position was written.
type MeasuredLoss struct {
	From  string        `json:"from"`
	Until value.Stamp   `json:"until"` // of the last length that the writer has published
	Span  time.Duration `json:"span"`
}

// FailoverRecord is what a successor knew of a failover when it began its first log. A negative duration is unknown.
type FailoverRecord struct {
	Log       string      `json:"log"`  // that first log
	Fork      string      `json:"fork"` // the position that it continues
	At        value.Stamp `json:"at"`   // when it began
	From      string      `json:"from"` // the old primary
	Automatic bool        `json:"automatic,omitempty"`
	Cause     string      `json:"cause"` // continues the name of the old primary

	// The estimate of the loss: the log that is known to be lost, the time in which it was written, and the time in which
	// the old primary can have written more.
	Bytes        int64         `json:"bytes,omitempty"`
	Announced    time.Duration `json:"announced,omitempty"`
	Unseen       time.Duration `json:"unseen,omitempty"`
	KeepsFlushed bool          `json:"keeps_flushed,omitempty"`
	LostVolumes  string        `json:"lost_volumes,omitempty"` // their names, as a list for people

	Outage time.Duration `json:"outage"` // how long the resource had been down at At
}
