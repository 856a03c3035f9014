package plan

import "mars/cluster/internal/planning"

// Reasons are the keys of messages (links msg-KEY).
const (
	ReasonReplayStop   = planning.ReasonReplayStop
	ReasonSplitBrain   = planning.ReasonSplitBrain
	ReasonHole         = planning.ReasonHole
	ReasonNotEqual     = planning.ReasonNotEqual
	ReasonFetch        = planning.ReasonFetch
	ReasonFetchStalled = planning.ReasonFetchStalled
	ReasonRefetch      = planning.ReasonRefetch
	ReasonLogNumbers   = planning.ReasonLogNumbers
	ReasonLogLost      = planning.ReasonLogLost
	ReasonSyncStart    = planning.ReasonSyncStart
	ReasonSyncStalled  = planning.ReasonSyncStalled
	ReasonAttach       = planning.ReasonAttach
	ReasonReplayLink   = planning.ReasonReplayLink
	ReasonOtherDisk    = planning.ReasonOtherDisk
	ReasonResize       = planning.ReasonResize
	ReasonTransition   = planning.ReasonTransition
	ReasonPrimary      = planning.ReasonPrimary
	ReasonInconsistent = planning.ReasonInconsistent
	ReasonExpelled     = planning.ReasonExpelled
	ReasonUnconfirmed  = planning.ReasonUnconfirmed
	ReasonRestored     = planning.ReasonRestored
	ReasonSpaceLow     = planning.ReasonSpaceLow
	ReasonSpaceErr     = planning.ReasonSpaceErr
	ReasonEmergency    = planning.ReasonEmergency
)
