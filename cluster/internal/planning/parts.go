package planning

// PartFacts are the facts that only marsd can collect. They are no exported members of Facts, because those are public.
// With the zero value their planners add no action.
type PartFacts struct {
	Step     StepFacts
	Kept     *KeptFacts     // nil: there is neither an order nor a restored state, or no step can run
	Failover *FailoverFacts // nil: the resource needs no role record
	Remote   *RemoteFacts   // nil: unknown
	Rewind   RewindFacts
	LogLimit *LimitLog // the one in force; nil: there is no engine

	// FuseUnwanted is set if a device of marsadm attach-fuse is not requested any more, or the kernel can replace it.
	FuseUnwanted bool
}

// PartsOf returns the PartFacts inside f.
func PartsOf(f *Facts) *PartFacts { return &f.parts }

// StepFacts describes the transitions of the worker.
type StepFacts struct {
	Promotes bool   // the running one makes this node primary
	Bypasses bool   // the running one begins emergency mode
	Failed   string // the name of the last one, if that has failed
}

// RewindFacts describes a rewind that has not begun to write.
type RewindFacts struct {
	AwaitsClose bool // it waits for the removal of the device, which refuses new clients already
	InUse       bool // the device still has a client or an opening
}

// KeptFacts describes the state from before an invalidation.
type KeptFacts struct {
	Ordered bool // the link kept-state has an order that is not carried out yet
	// Unfinished is set if a restore has written the content, and was not tried since the last up or start of marsd.
	Unfinished bool
	Exists     bool // the content of the state is there
	Superseded bool // the replica is consistent, at least with the volumes of the state
	DiskOpen   bool
}
