// Package arbiter is a map with compare-and-swap on which the voters agree by Raft.
package arbiter

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// Config connects an Arbiter with its node.
type Config struct {
	Node  string
	Group int64             // schema.VoterGroup.ID. Another group gets another Arbiter, after Run of this one has returned
	Tree  *symlinktree.Tree // has the voters, and gets the state of this one
	FS    vfs.FS
	Log   *slog.Logger
	// Connect calls use with a connection to Serve on another node. The caller writes first. A read fails after silence,
	// and the end of ctx closes the connection.
	Connect func(ctx context.Context, node string, silence time.Duration, use func(io.ReadWriteCloser) error) error
}

// Entry is a key with its value.
type Entry struct {
	Key     string
	Version uint64 // grows with each change; 0: the key is missing
	Value   []byte
}

// Arbiter is the client of a node, and its voter if it has one. It is safe for concurrent use.
type Arbiter struct{}

// New returns the arbiter of one start of marsd. It does no I/O.
func New(Config) *Arbiter { return &Arbiter{} }

// Run votes while the node is a voter, until ctx ends. For a group without nodes it only removes what earlier groups have left.
func (a *Arbiter) Run(ctx context.Context) {}

// Serve answers a connection of a full member until that or Run ends.
func (a *Arbiter) Serve(peer string, conn io.ReadWriteCloser) {}

// Swap gives each key its Value if it still has that Version. A nil Value deletes the key. One call runs at a time, and
// tries all voters until ctx ends.
//
// It returns the entries that have changed since its last success, at first all, as of a moment during the call and after
// its changes. Deleted keys are not among them. After a success no earlier call of this node takes effect any more, not even
// one of an earlier start. After an error the changes are undecided.
func (a *Arbiter) Swap(ctx context.Context, changes []Entry) ([]Entry, error) {
	return nil, errors.ErrUnsupported
}
