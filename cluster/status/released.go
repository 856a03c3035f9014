package status

import (
	"mars/cluster/internal/model/message"
	"mars/symlinktree"
)

// This file has names that only programs written for a released version use, and the views that are compatible with
// the original.

// SecretRefused reports whether a message of marsd says that two nodes have different cluster secrets.
func SecretRefused(text string) bool {
	return message.LegacyConnection(text).Code == message.WrongSecret
}

// Value returns the value of a link; empty if it is missing or deleted.
func (c *Context) Value(path string) string {
	v, _ := c.Tree.Get(path)
	return v
}

// Int returns the number at the start of a link's value; 0 if there is none.
func (c *Context) Int(path string) int64 { return symlinktree.LeadingInt(c.Value(path)) }

// On reports whether a switch or a state link is on.
func (c *Context) On(path string) bool { return symlinktree.LeadingInt(c.Value(path)) != 0 }

// Actual returns the path of a status link of host about the resource.
func (c *Context) Actual(host, name string) string { return c.Resource().ActualPath(host, name) }

// Todo returns the path of a switch of host for the resource.
func (c *Context) Todo(host, name string) string { return c.Resource().TodoPath(host, name) }

// Global returns the path of a status link about host as a whole.
func (c *Context) Global(host, name string) string { return symlinktree.ActualPath(host, name) }

// Count returns the number of members whose state link name is on.
func (c *Context) Count(name string) int {
	n := 0
	for _, h := range Members(c.Tree, c.Res) {
		if c.On(c.Actual(h, name)) {
			n++
		}
	}
	return n
}

// MessageText returns the text of a message of marsd; "" if there is none.
func MessageText(t Tree, link string) string {
	v, _ := t.Get(link)
	m, err := symlinktree.ParseMessage(v)
	if err != nil {
		return ""
	}
	return m.Text
}
