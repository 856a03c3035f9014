package diskless

import (
	"mars/internal/format/schema"
	"mars/internal/sys/linux"
	"mars/symlinktree"
)

// expireGuests removes the guests of an earlier boot, whose end libvirt has not reported.
func (p *Part) expireGuests(s *symlinktree.Snapshot) {
	link := schema.Guests.Of(p.Res, p.Node)
	if list := link.Get(s); len(list.Names) > 0 && list.Boot != linux.BootID() {
		list.Names = nil
		p.Put(link.To(list))
	}
}
