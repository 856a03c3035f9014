package replica

import (
	"log/slog"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file gives a component of a resource the right to write single links. The component then needs no access to the
// tree, and cannot change other links.

// OwnedLink is one link that its holder may write. Its methods can be called from any goroutine.
type OwnedLink[T any] struct {
	link *schema.Link[T]
	tree *symlinktree.Tree
	log  *slog.Logger
}

// OwnedBy returns the right to write a link in the tree of r.
func OwnedBy[T any](r *Replica, l *schema.Link[T]) OwnedLink[T] {
	return OwnedLink[T]{l, r.Tree, r.Log}
}

// Read reads the link as it is in the tree, even if it is broken.
func (l OwnedLink[T]) Read() schema.Value[T] { return l.link.Read(l.tree) }

// Put writes the link if its value has changed. A failure is logged.
func (l OwnedLink[T]) Put(v T) {
	path, text := l.link.To(v)
	Put(l.tree, l.log, path, text)
}

// Clear makes the link Empty unless it is missing. A failure is logged.
func (l OwnedLink[T]) Clear() {
	if path, text := l.link.ToEmpty(); l.link.Exists(l.tree) {
		Put(l.tree, l.log, path, text)
	}
}

// Set writes the link if its value has changed.
func (l OwnedLink[T]) Set(v T) error { return l.tree.Set(l.link.To(v)) }

// Touch writes the link with a new stamp.
func (l OwnedLink[T]) Touch(v T) error { return l.tree.Touch(l.link.To(v)) }

// Delete replaces the link by a tombstone.
func (l OwnedLink[T]) Delete() error { return l.tree.Delete(l.link.Path) }

// Claim returns a function that sets the link. It fails with symlinktree.ErrStale if another writer has changed the link
// since Claim. It is for one goroutine at a time.
func (l OwnedLink[T]) Claim() (set func(T) error) {
	last, _ := l.tree.Entry(l.link.Path)
	last.Path = l.link.Path
	return func(v T) (err error) {
		_, text := l.link.To(v)
		last, err = l.tree.Replace(last, text)
		return err
	}
}

// LinkSetter takes the value of a status link. A Link is one.
type LinkSetter[T any] interface {
	Put(v T)
	Clear()
}

// VolumeLinks makes a device that of one volume. The device passes its status to these Setters, because the links of a member
// describe all its volumes.
type VolumeLinks struct {
	Name         string
	OpenCount    LinkSetter[int64]
	Block, Users LinkSetter[string]

	blockState func() BlockState
}

// ProvideBlockState lets the device of a volume answer BlockStateOf. Neither is a method, because public types lead to Volume.
func ProvideBlockState(v *VolumeLinks, state func() BlockState) { v.blockState = state }

// BlockStateOf asks the device of a volume. It is for the goroutine of the worker.
func BlockStateOf(v *VolumeLinks) BlockState { return v.blockState() }

// BlockState describes the block device of a volume to the service that mounts it.
type BlockState struct {
	Path       string // "": there is none
	InUse      bool
	OpenCount  int // of the volume; it includes the clients of the sockets
	VolumeSize int64
	Outgrown   bool // it is smaller than a volume whose file system has to grow, and is replaced when it has no user
}
