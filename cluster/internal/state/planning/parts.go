package planning

// PartFacts are the facts that only marsd can collect. They are no exported members of Facts, because those are public.
// With the zero value their planners add no action.
type PartFacts struct {
	Remote *RemoteFacts // nil: unknown
	Rewind RewindFacts

	// FuseUnwanted is set if a device of marsadm attach-fuse is not requested any more, or the kernel can replace it.
	FuseUnwanted bool
}

// PartsOf returns the PartFacts inside f.
func PartsOf(f *Facts) *PartFacts { return &f.parts }

// RewindFacts describes a rewind that has not begun to write.
type RewindFacts struct {
	AwaitsClose bool // it waits for the removal of the device, which refuses new clients already
	InUse       bool // the device still has a client or an opening
}
