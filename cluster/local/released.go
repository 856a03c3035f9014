package local

// Complaint returns the text of Message.
//
// Deprecated: use Message.
func (v *Filter) Complaint() string { return v.Message().Text }

// Broken returns the text of BrokenLinks.
//
// Deprecated: use BrokenLinks.
func (r *Replica) Broken() string { return r.BrokenLinks().Text }
