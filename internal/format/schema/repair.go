package schema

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
