package archive

import (
	"time"

	"mars/cluster/internal/model/job"
	"mars/cluster/internal/storage/archive/store"
	"mars/internal/sys/vfs"
)

// Access has the secrets for one backup target. It is never stored in the tree.
type Access struct {
	Credentials store.Credentials `json:"credentials,omitzero"`
	Key         string            `json:"key,omitempty"` // the text of its file; "": no encryption
}

// Open returns the store of a target, and the key.
func (a Access) Open(target string, fsys vfs.FS, now func() time.Time) (s store.Store, k Key, err error) {
	if a.Key != "" {
		if k, err = ParseKey([]byte(a.Key)); err != nil {
			return nil, k, err
		}
	}
	s, err = store.Open(target, a.Credentials, fsys, now)
	return s, k, err
}

// Action is what an Order asks for.
type Action string

// The actions.
const (
	BackUp   Action = "backup"
	Set      Action = "set"
	Off      Action = "off" // without a target: all of them
	Wait     Action = "wait"
	Drain    Action = "drain"     // Wait for the writes that this member has
	Learn    Action = "learn"     // list the target, because archive check has a result
	HandOver Action = "hand-over" // the member Successor may fetch the settings and the Access
)

// OrderFilePrefix begins the name of an Order.AccessFile.
const OrderFilePrefix = "archive-order."

// OrderFile is the content of an Order.AccessFile.
type OrderFile struct {
	Access
	Findings []string `json:"findings,omitempty"` // of Learn: the faulty objects that the check could not name in the target
}

// Job is the request with which a command makes the archiver of this node carry out an Order.
const Job job.Kind[Order, Stored] = "archive"

// Order has the arguments of Job.
type Order struct {
	Action     Action         `json:"action"`
	Target     string         `json:"target,omitempty"`
	Name       string         `json:"name,omitempty"`   // of Target, if the command has taken all from its file
	AccessFile string         `json:"access,omitempty"` // "": the OrderFile is zero
	Policy     Policy         `json:"policy,omitzero"`
	Interval   time.Duration  `json:"interval,omitempty"`
	MaxAge     *time.Duration `json:"max_age,omitempty"` // of a backup; nil: it stays as it is
	Successor  string         `json:"successor,omitempty"`
	Plain      bool           `json:"plain,omitempty"` // the user has asked for no encryption
	Force      bool           `json:"force,omitempty"` // all of Choices
	Choices
}

// Choices are the options of the writing commands that --force includes.
type Choices struct {
	Full    bool `json:"full,omitempty"`    // store all blocks
	Create  bool `json:"create,omitempty"`  // initialize a new backup target, or accept one that has replaced a known one
	Shorten bool `json:"shorten,omitempty"` // accept a shorter retention or lock
}

// Stored is the result of BackUp, Wait and Off.
type Stored struct {
	At    string    `json:"at"`
	Time  time.Time `json:"time"`
	Bytes int64     `json:"bytes"`           // the bytes that the request has uploaded
	Full  string    `json:"full,omitempty"`  // why a backup has all blocks; "": it has the changes
	Lost  string    `json:"lost,omitempty"`  // of Learn: what the target has lost
	Stale string    `json:"stale,omitempty"` // why the recovery point can lack writes of the primary

	LostBytes int64 `json:"lost_bytes,omitempty"` // the bytes that a backup lacks, because no member could read them

	HasWrongBlocks bool `json:"wrong,omitempty"` // of a backup; see Header
}
