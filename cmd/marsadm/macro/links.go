package macro

import (
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/value"
)

// The macros of the original name links by their text, and read each value as text or as a number.

// Value returns the value of a link; empty if it is missing or deleted.
func (c *Context) Value(link string) string {
	v, _ := c.Tree.Get(link)
	return v
}

// Int returns the number at the start of a link's value; 0 if there is none.
func (c *Context) Int(link string) int64 { return value.LeadingInt(c.Value(link)) }

// On reports whether a switch or a state link is on.
func (c *Context) On(link string) bool { return c.Int(link) != 0 }

// Actual returns the path of a status link of host about the resource.
func (c *Context) Actual(host, name string) string {
	return schema.StatusDir.Of(c.Resource(), host).Path + "/" + name
}

// Todo returns the path of a switch of host for the resource.
func (c *Context) Todo(host, name string) string {
	return schema.TodoDir.Of(c.Resource(), host).Path + "/" + name
}

// Global returns the path of a status link about host as a whole.
func (c *Context) Global(host, name string) string {
	return schema.HostStatusDir.Of(host).Path + "/" + name
}

// Count returns the number of members whose state link name is on.
func (c *Context) Count(name string) int {
	n := 0
	for _, host := range status.Members(c.Tree, c.Res) {
		if c.On(c.Actual(host, name)) {
			n++
		}
	}
	return n
}
