package peers

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"

	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// The position of the disk is that of the replay link in the root of this node, which is as old as the disk. Peers have
// a newer link if machine and disk were restored from a snapshot, or if a power cut came before the link was durable.
// Their position is not adopted, because the log between the two would never be replayed. If only the tree was
// restored, the disk can have everything up to their position, so the replica is consistent only after that.

// restored are positions of this node's replicas that peers have and the logs here do not reach. The zero value is
// ready.
type restored struct {
	mu sync.Mutex
	at map[symlinktree.Resource]symlinktree.Replay
}

// predatesStart reports whether a peer's link about this node was written before this marsd started. That holds for all
// links of the first exchange, whatever the clocks say, and later for those with an older stamp.
func (m *Merger) predatesStart(link *incoming) bool {
	return link.Stamp <= m.startStamp || link.from.InFirstExchange()
}

// keepPosition refuses a position of this node that was written before this marsd started.
func (m *Merger) keepPosition(link *incoming) bool {
	if link.IsDeleted() || !m.predatesStart(link) {
		return true // written since the start: marsadm has changed it
	}
	r := link.at.Res
	own, known := m.tree.Entry(link.Path)
	member := schema.Disk.Of(r, m.cfg.Node).Exists(m.tree)
	if !known || own.IsDeleted() || !member || link.Stamp <= own.Stamp || m.Unconfirmed(m.tree.Snapshot(), r) {
		return true
	}
	if link.at.Row == schema.Replay.Row && link.Value != own.Value {
		if err := m.noteRestored(r, link.Value); err != nil {
			m.log.Error("cannot note that this node was restored", logkey.Resource, string(r), logkey.Err, err)
		}
	}
	link.replaceWith(own)
	return true
}

// noteRestored makes the replica consistent only after the position that peers remember. If the log is here up to
// there, it was only a power cut, and nothing changes.
func (m *Merger) noteRestored(r symlinktree.Resource, remembered string) error {
	link := schema.Replay.Of(r, m.cfg.Node).Parse(remembered)
	was := link.V
	if link.Err != nil || was.Origin == m.cfg.Node {
		return link.Err // recovery looks for the end of this node's logs anyway
	}
	in := plan.ReadMemberState(m.tree.Snapshot(), r, m.cfg.Node)
	end := symlinktree.Replay{Seq: was.Seq, Origin: was.Origin, Min: was.End()}
	if !in.PosOK || symlinktree.CompareReplay(end, in.Pos) <= 0 {
		return nil
	}
	if size, err := m.logSize(r, was.Log()); err != nil || size >= was.End() {
		return err
	}
	m.log.Warn("other nodes remember a newer position of this replica: it was restored from an older state, "+
		"and is inconsistent until replay reaches that position again",
		logkey.Resource, string(r), logkey.Pos, in.Pos.String(), "remembered", remembered)
	m.restored.mu.Lock()
	if m.restored.at == nil {
		m.restored.at = make(map[symlinktree.Resource]symlinktree.Replay)
	}
	m.restored.at[r] = end
	m.restored.mu.Unlock()
	if in.SyncPosOK && symlinktree.CompareReplay(in.SyncPos, end) >= 0 {
		return nil
	}
	return errors.Join(m.tree.Set(schema.SyncPos.Of(r, m.cfg.Node).To(end)), m.tree.SyncDir(r.Dir()))
}

// noticeLostLog detects that machine and disk of a primary were restored from an older state: a peer has the version
// link of an own log that is missing or shorter here. A log is published only when it is durable, so a power cut does
// not cause that. The disk is not used then: the member with the newer logs goes on.
func (m *Merger) noticeLostLog(link *incoming) bool {
	r := link.at.Res
	v := schema.Version.Of(r, link.at.Seq, m.cfg.Node).Parse(link.Value).V
	own, known := m.tree.Entry(link.Path)
	ownWrites := v.Origin == m.cfg.Node && v.Pos != 0
	isNew := !known || link.Stamp > own.Stamp
	if !ownWrites || !isNew || !m.predatesStart(link) {
		return true
	}
	w := m.cfg.Replica(r)
	in := plan.ReadMemberState(m.tree.Snapshot(), r, m.cfg.Node)
	if !in.PosOK || v.Seq < in.Pos.Seq {
		return true
	}
	if w != nil && w.Mode() == device.Logging {
		return true
	}
	if size, err := m.logSize(r, plan.LogNameOf(v)); err != nil || size >= v.Pos {
		return true
	}
	data := schema.Disk.Of(r, m.cfg.Node).Read(m.tree)
	if data.State == schema.Missing || m.Unconfirmed(m.tree.Snapshot(), r) {
		return true
	}
	m.log.Error("other nodes remember a log of this node that is not here: its disk is of an older state, and is not used",
		logkey.Resource, string(r), logkey.Log, plan.LogNameOf(v).String(), logkey.Pos, v.Pos)
	if err := m.changeMemberNote(r, func(note memberNote) memberNote { return memberNote{Peers: max(note.Peers, data.Stamp)} }); err != nil {
		m.log.Error("cannot note the membership", logkey.Path, m.memberFile(r), logkey.Err, err)
	}
	if end, err := m.ownEnd(r); err != nil {
		m.log.Error("cannot look for the end of this node's logs", logkey.Resource, string(r), logkey.Err, err)
	} else {
		m.put(schema.RestoredAt.Of(r, m.cfg.Node).To(end))
	}
	m.put(schema.Unconfirmed.Of(r, m.cfg.Node).To(true))
	if w != nil {
		w.Wake()
	}
	return true
}

// ownEnd returns the end of the last own log that is here, or the position of the disk if that is beyond.
func (m *Merger) ownEnd(r symlinktree.Resource) (logfile.Position, error) {
	in := plan.ReadMemberState(m.tree.Snapshot(), r, m.cfg.Node)
	end := in.DiskPosition()
	list, err := m.cfg.FS.ReadDir(filepath.Join(m.cfg.Root, r.Dir()))
	if err != nil {
		return end, err
	}
	for _, e := range list {
		log, err := logfile.ParseName(e.Name())
		if err != nil || log.Host != m.cfg.Node || log.Seq < end.Log.Seq {
			continue
		}
		size, err := m.logSize(r, log)
		if err != nil {
			return end, err
		}
		if at := (logfile.Position{Log: log, Offset: size}); log.Seq > end.Log.Seq || size > end.Offset {
			end = at
		}
	}
	return end, nil
}

// logSize returns the length of a logfile here, 0 if there is none.
func (m *Merger) logSize(r symlinktree.Resource, log logfile.Name) (int64, error) {
	path := filepath.Join(m.cfg.Root, r.Dir(), log.String())
	st, err := m.cfg.FS.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && !st.Mode().IsRegular():
		return 0, nil
	case err != nil:
		return 0, err
	}
	if log.Host != m.cfg.Node {
		return st.Size(), nil
	}
	return logfile.WrittenLength(m.cfg.FS, path, st.Size())
}

// RestoredTo returns the position after which a restored replica is consistent; zero if it was not restored.
func (m *Merger) RestoredTo(r symlinktree.Resource) symlinktree.Replay {
	m.restored.mu.Lock()
	defer m.restored.mu.Unlock()
	return m.restored.at[r]
}
