// Package crowd lists connections that are not authenticated yet. If there are too many, it chooses the one to close:
// the oldest of the address with the most connections. A correct client authenticates in milliseconds, so a flood from
// another address does not cost it its connection.
//
// # Guarantees
//
//   - The cost of Add, Remove and Worst does not depend on the number of connections.
package crowd

import "container/list"

// Crowd is a set of connections, grouped by address. The zero value is empty. It is not safe for concurrent use.
type Crowd[M comparable] struct {
	members map[M]*list.Element // elements of host.members
	hosts   map[string]*host
	sizes   []map[*host]struct{} // sizes[n] contains the addresses with n members, n > 0
	most    int                  // number of members of the largest address
}

type host struct {
	name    string
	members list.List // oldest first; of M
}

type member[M comparable] struct {
	m    M
	host *host
}

// Len returns the number of members.
func (c *Crowd[M]) Len() int { return len(c.members) }

// Add adds a connection from an address.
func (c *Crowd[M]) Add(m M, address string) {
	if c.members == nil {
		c.members, c.hosts = make(map[M]*list.Element), make(map[string]*host)
	}
	h := c.hosts[address]
	if h == nil {
		h = &host{name: address}
		c.hosts[address] = h
	}
	c.members[m] = h.members.PushBack(member[M]{m, h})
	c.resized(h, h.members.Len()-1)
}

// Remove removes m if it is a member.
func (c *Crowd[M]) Remove(m M) {
	e := c.members[m]
	if e == nil {
		return
	}
	delete(c.members, m)
	h := e.Value.(member[M]).host
	h.members.Remove(e)
	c.resized(h, h.members.Len()+1)
}

// Worst returns the connection to close next; false if there is none.
func (c *Crowd[M]) Worst() (m M, ok bool) {
	if c.most == 0 {
		return m, false
	}
	for h := range c.sizes[c.most] {
		return h.members.Front().Value.(member[M]).m, true
	}
	panic("crowd: no address has as many members as the largest one")
}

// resized updates sizes after the number of members of h has changed by one. before is the old number.
func (c *Crowd[M]) resized(h *host, before int) {
	now := h.members.Len()
	if before > 0 {
		delete(c.sizes[before], h)
	}
	if now == 0 {
		delete(c.hosts, h.name)
	} else {
		for len(c.sizes) <= now {
			c.sizes = append(c.sizes, make(map[*host]struct{}))
		}
		c.sizes[now][h] = struct{}{}
	}
	if now > c.most || (before == c.most && len(c.sizes[before]) == 0) {
		c.most = now
	}
}
