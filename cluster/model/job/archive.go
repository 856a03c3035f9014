package job

import (
	"time"

	"mars/internal/format/schema"
)

// ArchiveJob is the request with which a command makes the archiver of this node carry out an Order.
const ArchiveJob Kind[ArchiveOrder, ArchiveResult] = "archive"

// ArchiveOrder has the arguments of Job.
type ArchiveOrder struct {
	Action     ArchiveAction           `json:"action"`
	Target     string                  `json:"target,omitempty"`
	Name       string                  `json:"name,omitempty"`   // of Target, if the command has taken all from its file
	AccessFile string                  `json:"access,omitempty"` // "": the OrderFile is zero
	Policy     schema.ArchiveRetention `json:"policy,omitzero"`
	Interval   time.Duration           `json:"interval,omitempty"`
	MaxAge     *time.Duration          `json:"max_age,omitempty"` // of a backup; nil: it stays as it is
	Successor  string                  `json:"successor,omitempty"`
	Plain      bool                    `json:"plain,omitempty"` // the user has asked for no encryption
	Force      bool                    `json:"force,omitempty"` // all of Choices
	ArchiveChoices
}

// ArchiveAction is what an Order asks for.
type ArchiveAction string

// The actions.
const (
	ArchiveBackUp   ArchiveAction = "backup"
	ArchiveSet      ArchiveAction = "set"
	ArchiveOff      ArchiveAction = "off" // without a target: all of them
	ArchiveWait     ArchiveAction = "wait"
	ArchiveDrain    ArchiveAction = "drain"     // Wait for the writes that this member has
	ArchiveLearn    ArchiveAction = "learn"     // list the target, because archive check has a result
	ArchiveHandOver ArchiveAction = "hand-over" // the member Successor may fetch the settings and the Access
)

// ArchiveChoices are the options of the writing commands that --force includes.
type ArchiveChoices struct {
	Full    bool `json:"full,omitempty"`    // store all blocks
	Create  bool `json:"create,omitempty"`  // initialize a new backup target, or accept one that has replaced a known one
	Shorten bool `json:"shorten,omitempty"` // accept a shorter retention or lock
}

// ArchiveResult is the result of ArchiveBackUp, Wait and Off.
type ArchiveResult struct {
	At    string    `json:"at"`
	Time  time.Time `json:"time"`
	Bytes int64     `json:"bytes"`           // the bytes that the request has uploaded
	Full  string    `json:"full,omitempty"`  // why a backup has all blocks; "": it has the changes
	Lost  string    `json:"lost,omitempty"`  // of Learn: what the target has lost
	Stale string    `json:"stale,omitempty"` // why the recovery point can lack writes of the primary

	LostBytes int64 `json:"lost_bytes,omitempty"` // the bytes that a backup lacks, because no member could read them
}
