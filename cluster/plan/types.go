package plan

import "mars/cluster/internal/planning"

// The inputs of Decide.
type (
	Intent      = planning.MemberState
	Facts       = planning.Facts
	Mode        = planning.Mode
	LogFact     = planning.LogFact
	Damage      = planning.Damage
	FetchFact   = planning.FetchFact
	ZeroingFact = planning.ZeroingFact
	OtherDisk   = planning.OtherDisk
)

// The states of an engine.
const (
	ModeDetached  = planning.ModeDetached
	ModeIdle      = planning.ModeIdle
	ModeReplaying = planning.ModeReplaying
	ModeLogging   = planning.ModeLogging
)

// The steps of a plan. Package planning describes them.
type (
	Action               = planning.Action
	Attach               = planning.Attach
	Detach               = planning.Detach
	Recover              = planning.Recover
	Resize               = planning.Resize
	PublishSize          = planning.PublishSize
	Reshape              = planning.Reshape
	PublishLayout        = planning.PublishLayout
	MarkZeroed           = planning.MarkZeroed
	StartWriteback       = planning.StartWriteback
	Replay               = planning.Replay
	NextLog              = planning.NextLog
	Fetch                = planning.Fetch
	StopFetch            = planning.StopFetch
	RefetchTail          = planning.RefetchTail
	GiveUpTail           = planning.GiveUpTail
	Rewrite              = planning.Rewrite
	EmptyCopy            = planning.EmptyCopy
	Sync                 = planning.Sync
	StopSync             = planning.StopSync
	RestartSync          = planning.RestartSync
	StartOver            = planning.StartOver
	StartLogging         = planning.StartLogging
	Demote               = planning.Demote
	Export               = planning.Export
	RemoveLeftoverDevice = planning.RemoveLeftoverDevice
	Rotate               = planning.Rotate
	LogLayout            = planning.LogLayout
	ReplaceRemoved       = planning.ReplaceRemoved
	BypassLog            = planning.BypassLog
	SkipGap              = planning.SkipGap
	Redesignate          = planning.Redesignate
	Purge                = planning.Purge
	Discard              = planning.Discard
	Relink               = planning.Relink
	MarkTailSynced       = planning.MarkTailSynced
	InvalidateTail       = planning.InvalidateTail
	Say                  = planning.Say
)
