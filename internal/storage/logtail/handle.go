package logtail

// Handle carries a Tail through the public package logfile. It has no exported members, because a released name can
// never change.
type Handle struct{ tail *Tail }

// NewHandle returns the Handle of a Tail.
func NewHandle(t *Tail) Handle { return Handle{t} }

// Of returns the Tail of a logfile.Chain.
func Of(chain interface{ Tail() Handle }) *Tail { return chain.Tail().tail }
