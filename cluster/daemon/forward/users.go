package forward

// The count of a device's users is polled, and misses a file system after umount -l. So a WriterLock treats each
// request as the sign of a user, until an exclusive claim has proved that the device has none.

// The values of WriterLock.use.
const (
	used     int32 = iota // also in a new marsd, because users outlast the previous one
	claiming              // no request has come since a claim began
	claimed               // ... and that claim has succeeded
)

// noteUse is called before each read and write of this node's device.
func (g *WriterLock) noteUse() {
	if g.use.Load() != used {
		g.use.Store(used)
		g.wake()
	}
}

// Claimed reports whether the device of this node has had no request since a successful Claim.
func (g *WriterLock) Claimed() bool { return g.use.Load() == claimed }

// Claim forgets the users of this node's device if prove, which fails for any user, succeeds.
func (g *WriterLock) Claim(prove func() error) error {
	g.use.Store(claiming)
	err := prove()
	g.mu.Lock()
	defer g.mu.Unlock()
	if err == nil && g.use.CompareAndSwap(claiming, claimed) {
		g.rights.outdated = false
	}
	return err
}

// Outdated reports whether this node's device may have users that have missed the writes of another node.
func (g *WriterLock) Outdated() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.rights.outdated
}

// noteForeignWrite is called after each write of another node. mu is held.
func (g *WriterLock) noteForeignWrite() {
	if !g.Claimed() {
		g.rights.outdated = true
	}
}
