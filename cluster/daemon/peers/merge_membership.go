package peers

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"sync"

	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// Peers keep the links of a node. When its machine is installed again, or a node with an old tree starts, they bring
// back a membership whose disk is gone or in other use. So a link data-H makes marsd open a disk only if it was made in
// the tree of H itself, by whatever program. marsd notes a link from a peer before it merges it: a link without a note
// was made here.

// memberNote is the content of the file local-H/member of a resource.
type memberNote struct {
	Disk  string            `json:"disk,omitempty"`  // the disk with which this node has become a member
	Peers symlinktree.Stamp `json:"peers,omitempty"` // stamp of the newest link data-H that has come from a peer only

	// Incomplete is where versions 0.6 and 0.7 have stored Disk while that disk had bad blocks.
	Incomplete string `json:"incomplete,omitempty"`
}

// confirms reports whether the link data-H was made on this node.
func (note memberNote) confirms(data symlinktree.Entry) bool {
	return data.Value == cmp.Or(note.Incomplete, note.Disk) || data.Stamp > note.Peers
}

// afterLocal returns the note for the link in this node's tree. A link that is older than Peers may be about to be
// replaced.
func (note memberNote) afterLocal(data symlinktree.Entry) memberNote {
	switch {
	case data.IsDeleted() && data.Stamp > note.Peers:
		return memberNote{}
	case !data.IsDeleted() && note.confirms(data):
		return memberNote{Disk: data.Value, Peers: note.Peers}
	}
	return note
}

// afterPeer returns the note for a peer's link that is about to replace this node's.
func (note memberNote) afterPeer(own, link symlinktree.Entry) memberNote {
	if own.IsDeleted() {
		note = memberNote{Peers: note.Peers} // the disk may be in other use since
	}
	if link.Value != note.Disk && !link.IsDeleted() {
		note.Peers = max(note.Peers, link.Stamp)
	}
	return note
}

// memberNotes are the notes of all resources. The zero value is ready.
type memberNotes struct {
	mu    sync.Mutex
	known map[symlinktree.Resource]memberNote
}

const maxMemberNote = 8192

func (m *Merger) memberFile(r symlinktree.Resource) string {
	return filepath.Join(m.cfg.Root, schema.MemberFile.Of(r, m.cfg.Node).Path)
}

// memberNote reads the note of a resource; one that cannot be read counts as empty. memberNotes.mu is held.
func (m *Merger) memberNote(r symlinktree.Resource) memberNote {
	if note, ok := m.memberNotes.known[r]; ok {
		return note
	}
	var note memberNote
	b, err := replica.ReadFile(m.cfg.FS, m.memberFile(r), maxMemberNote)
	if err == nil {
		err = json.Unmarshal(b, &note)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.log.Warn("cannot read the note of a membership", logkey.Path, m.memberFile(r), logkey.Err, err)
	}
	m.setMemberNote(r, note)
	return note
}

func (m *Merger) setMemberNote(r symlinktree.Resource, note memberNote) {
	if m.memberNotes.known == nil {
		m.memberNotes.known = make(map[symlinktree.Resource]memberNote)
	}
	m.memberNotes.known[r] = note
}

// changeMemberNote stores a changed note. That a link has come from a peer has to be durable before the link is. A link
// that was made here counts without a note, too.
func (m *Merger) changeMemberNote(r symlinktree.Resource, change func(memberNote) memberNote) error {
	m.memberNotes.mu.Lock()
	defer m.memberNotes.mu.Unlock()
	was := m.memberNote(r)
	now := change(was)
	if now == was {
		return nil
	}
	var err error
	if now == (memberNote{}) {
		if err = m.cfg.FS.Remove(m.memberFile(r)); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	} else {
		var b []byte
		if b, err = json.Marshal(now); err == nil {
			durable := now.Peers > was.Peers
			err = replica.WriteFile(m.cfg.FS, m.memberFile(r), append(b, '\n'), durable)
		}
	}
	if err == nil {
		m.setMemberNote(r, now)
	}
	return err
}

// NoteMembership updates the note after this node's link data-H may have changed.
func (m *Merger) NoteMembership(r symlinktree.Resource) {
	data, known := m.tree.Entry(schema.Disk.Of(r, m.cfg.Node).Path)
	if !known {
		return
	}
	if err := m.changeMemberNote(r, func(note memberNote) memberNote { return note.afterLocal(data) }); err != nil {
		m.log.Error("cannot note the membership", logkey.Path, m.memberFile(r), logkey.Err, err)
	}
}

// NoteMemberships updates the notes of all resources. It is called before the first links of a peer are merged.
func (m *Merger) NoteMemberships() {
	for _, r := range symlinktree.Resources(m.tree.Snapshot()) {
		m.NoteMembership(r)
	}
}

// noteMembershipFromPeer notes a peer's link about a disk of this node before it is merged. If that fails the link must
// not be merged: after a restart it would count as made here.
func (m *Merger) noteMembershipFromPeer(link *incoming) bool {
	own, known := m.tree.Entry(link.Path)
	notNew := known && (link.Entry == own || link.Stamp < own.Stamp)
	if notNew || link.Stamp > m.tree.Clock().Limit() {
		return true // merging will ignore it
	}
	r := link.at.Res
	if err := m.changeMemberNote(r, func(note memberNote) memberNote { return note.afterPeer(own, link.Entry) }); err != nil {
		m.log.Error("cannot accept a membership of this node from a peer", logkey.Peer, link.from.Name(), logkey.Path, link.Path, logkey.Err, err)
		link.from.NoteUnstored(err)
		return false
	}
	// durable first, because the other links of the membership call the disk a replica
	if !link.IsDeleted() && !m.confirms(r, link.Entry) {
		m.put(schema.Unconfirmed.Of(r, m.cfg.Node).To(true))
		if err := m.tree.SyncDir(schema.StatusDir.Of(r, m.cfg.Node).Path); err != nil {
			m.log.Error("cannot store that a membership is not confirmed", logkey.Resource, string(r), logkey.Err, err)
		}
	}
	return true
}

// Unconfirmed reports whether this node is a member only by the links of its peers.
func (m *Merger) Unconfirmed(s *symlinktree.Snapshot, r symlinktree.Resource) bool {
	data, known := s.Entry(schema.Disk.Of(r, m.cfg.Node).Path)
	return known && !data.IsDeleted() && !m.confirms(r, data)
}

func (m *Merger) confirms(r symlinktree.Resource, data symlinktree.Entry) bool {
	m.memberNotes.mu.Lock()
	defer m.memberNotes.mu.Unlock()
	return m.memberNote(r).confirms(data)
}
