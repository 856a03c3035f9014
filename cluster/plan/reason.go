package plan

import "mars/cluster/model/message"

// Reasons are the keys of messages (links msg-KEY). Scripts search for them. Where the original has a key, it is the
// same.
const (
	ReasonReplayStop   = message.KeyReplayStop
	ReasonSplitBrain   = "err-splitbrain-detected"
	ReasonHole         = "err-log-not-contiguous"
	ReasonNotEqual     = "inf-versionlink-not-equal"
	ReasonFetch        = message.KeyFetch
	ReasonFetchStalled = message.KeyFetchStalled
	ReasonRefetch      = message.KeyRefetch
	ReasonLogNumbers   = "err-log-numbers"
	ReasonLogLost      = "err-log-removed"
	ReasonSyncStart    = message.KeySyncStart
	ReasonSyncStalled  = message.KeySyncStalled
	ReasonAttach       = "err-attach"
	ReasonReplayLink   = "err-replaylink-not-readable"
	ReasonOtherDisk    = "err-other-disk"
	ReasonResize       = message.KeyResize
	ReasonTransition   = "err-transition"
	ReasonPrimary      = message.KeyPrimary
	ReasonInconsistent = message.KeyInconsistent
	ReasonExpelled     = "err-left-cluster"
	ReasonUnconfirmed  = "err-unconfirmed-member"
	ReasonRestored     = "wrn-restored"
	ReasonSpaceLow     = "wrn-space-low"
	ReasonSpaceErr     = "err-space-low"
	ReasonEmergency    = message.KeyEmergency
)
