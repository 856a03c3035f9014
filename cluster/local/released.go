package local

import "path/filepath"

// Complaint returns the text of Message.
//
// Deprecated: use Message.
func (v *Filter) Complaint() string { return v.Message().Text }

// Broken returns the text of BrokenLinks.
//
// Deprecated: use BrokenLinks.
func (r *Replica) Broken() string { return r.BrokenLinks().Text }

// File returns the path of a file in the node's own directory of the resource.
//
// Deprecated: package schema has the paths and values.
func (r *Replica) File(name string) string {
	return filepath.Join(r.Root, r.Res.LocalPath(r.Node, name))
}

// Get returns the value of one of Links.
//
// Deprecated: package schema has the paths and values.
func (r *Replica) Get(path string) string {
	v, _ := r.Links().Get(path)
	return v
}

// Actual returns the path of a status link of this node.
//
// Deprecated: package schema has the paths and values.
func (r *Replica) Actual(name string) string { return r.Res.ActualPath(r.Node, name) }
