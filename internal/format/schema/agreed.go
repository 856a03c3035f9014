package schema

// Agreement tells the members of a scrub which digests of their scans at a barrier they may store as scrub checksums.
type Agreement struct {
	Order    VerifyToken `json:"order"`
	Mark     VerifyToken `json:"mark"`
	Key      VerifyToken `json:"key"`                // VerifyRun.Key, which the next run takes over
	Members  []string    `json:"members,omitempty"`  // whose copies have agreed; none if a copy was missing
	Disputed Spans       `json:"disputed,omitempty"` // they contain all differences
	// Accepts tells that the agreed content replaces scrub checksums that contradict it.
	Accepts bool `json:"accepts,omitempty"`
	// Settled are the members whose changed content was accepted or repaired.
	Settled []string `json:"settled,omitempty"`
	// Unmatched are the first ranges in which this request has found no copy with the scrub checksum.
	Unmatched Spans `json:"unmatched,omitempty"`
}

// RepairUndo tells what a primary has kept of the content that a repair has overwritten.
type RepairUndo struct {
	Order   VerifyToken `json:"order"`
	Members []string    `json:"members,omitempty"` // of which it has kept overwritten sectors
	Partial string      `json:"partial,omitempty"` // why it has not kept everything
}

// WithCause returns u with the first cause of an incomplete undo.
func (u RepairUndo) WithCause(err error) RepairUndo {
	if u.Partial == "" {
		u.Partial = shortLine(err.Error())
	}
	return u
}

func formatChange(d Defect) string { return joinFields(d.Found, d.Bytes, d.Count, d.Spans) }

func parseChange(v string) (Defect, error) {
	f := fields{rest: v}
	return whole(Defect{Kind: DefectChanged, Found: f.token(), Bytes: f.number(), Count: f.number(), Spans: f.spans()}, &f)
}

// CopyOrigin describes the initial sync or the last full resync of a member.
type CopyOrigin struct {
	Source  string      `json:"source"`
	Ordered VerifyToken `json:"ordered"` // the Lamport time of the join or invalidation
}
