package plan

import (
	"slices"

	"mars/cluster/model/remote"
	"mars/logfile"
)

// grant passes the right to write on.
func (p *remotePlanner) grant() {
	if !p.WriterDue || p.Facts.Closing {
		return
	}
	switch next := p.NextOwn(); {
	case p.LogWorks && next.Seq <= logfile.MaxRotated && !p.RetryWaits:
		p.Preempt(GrantRight{Writer: p.NextWriter, Log: next})
	case p.NextWriter == 0:
		p.Emit(InheritRight{}) // a lack of space must not keep the primary from writing
	}
}

// claim proves that a device has no hidden user. That makes a mount at the same time fail, so marsd claims a device
// only if a decision depends on it.
func (p *remotePlanner) claim() {
	usersKnown := !p.Unused || p.Claimed
	if usersKnown {
		if successor := p.successor(); successor != p.Counted {
			p.Emit(CountUsers{Successor: successor})
		}
		return
	}
	if !p.Facts.Closing && !p.ClaimWaits && p.needsClaim() {
		p.Preempt(ClaimDevice{})
	}
}

// successor returns the newest migration to another node that has not got the right to write; 0 if there is none.
func (p *remotePlanner) successor() (id uint64) {
	for _, o := range p.Attachments {
		if o.Migrate && o.Host != p.node && !o.State.Writes && !o.State.Superseded {
			id = o.ID
		}
	}
	return id
}

// needsClaim reports whether a decision waits for a claim.
func (p *remotePlanner) needsClaim() bool {
	switch {
	case p.successor() > p.Counted: // its command refuses a hidden file system
		return true
	case !p.logging || !p.designated:
		return false
	case p.Own != nil:
		return p.attachmentEnds()
	}
	return p.Writer != 0 || slices.ContainsFunc(p.Attachments, p.takesRightFromPrimary)
}

// takesRightFromPrimary reports whether a remote attachment would leave the users of the primary's device unable to
// write.
func (p *remotePlanner) takesRightFromPrimary(o remote.Attachment) bool {
	if o.Host == p.node {
		return o.ReadOnly
	}
	succeedsAttachment := o.Migrate && o.Owner == "" && !o.FromPrimary
	return !o.ReadOnly && !o.Auto && !succeedsAttachment
}
