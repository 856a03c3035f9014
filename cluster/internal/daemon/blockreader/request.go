package blockreader

import (
	"context"
	"errors"
	"fmt"

	"mars/cluster/internal/model/member"
	"mars/internal/format/lineage"
	"mars/internal/format/replicaread"
	"mars/internal/storage/extent"
	"mars/logfile"
	"mars/transport"
)

// This file has the requests of the purposes. Each function asks one member once.

// readSince reads from a consistent member that has replayed the log up to q.Since.
func (r *Reader) readSince(ctx context.Context, peer *transport.Peer, q Request) (Answer, error) {
	end, err := peer.ReadReplica(ctx, string(r.cfg.Res), q.Off, q.Into, onWire(q.Since.Position))
	if err != nil {
		return Answer{}, err
	}
	log, err := logfile.ParseName(end.Log)
	return Answer{End: logfile.Position{Log: log, Offset: end.Offset}}, err
}

func onWire(p logfile.Position) transport.Position {
	return transport.Position{Log: p.Log.String(), Offset: p.Offset}
}

// readOwnHistory reads for the primary, and refuses content that another primary has written.
func (r *Reader) readOwnHistory(ctx context.Context, peer *transport.Peer, q Request) (Answer, error) {
	answer, err := r.readSince(ctx, peer, q)
	if err != nil {
		return Answer{}, err
	}
	if log := answer.End.Log; log != q.Since.Log && log.Host != r.cfg.Node {
		return Answer{}, fmt.Errorf("it replays %s, which is not a log of this primary", log)
	}
	return answer, nil
}

// readUnchecked reads what a secondary has, without waiting for its replay. It names the position of a consistent
// member, because version 0.5 does not know replicaread.AnyLog.
func (r *Reader) readUnchecked(ctx context.Context, peer *transport.Peer, q Request) (Answer, error) {
	since := transport.Position{Log: replicaread.AnyLog}
	if !q.Since.Log.IsZero() {
		since = onWire(q.Since.Position)
	}
	_, err := peer.ReadReplica(ctx, string(r.cfg.Res), q.Off, q.Into, since)
	return Answer{}, err
}

// readAnyContent reads what a member has in any role. Also the target of a resync can have the right content.
func (r *Reader) readAnyContent(ctx context.Context, peer *transport.Peer, q Request) (Answer, error) {
	v := r.view()
	if v.isPrimary(peer.Name()) && !v.isPrimary(r.cfg.Node) { // a primary checks its answer, so two of them would ask each other
		_, err := peer.ReadRange(ctx, string(r.cfg.Res), q.Off, q.Into)
		return Answer{}, err
	}
	q.Since = lineage.LogPoint{}
	if v.members.State(peer.Name()).Disk() == member.Consistent {
		q.Since.Log = v.diskPosition(peer.Name()).Log
	}
	return r.readUnchecked(ctx, peer, q)
}

// readWithLineage reads from a member at any position, and learns that position with the identity of its log.
func (r *Reader) readWithLineage(ctx context.Context, peer *transport.Peer, q Request) (Answer, error) {
	since := ""
	if !q.Since.Log.IsZero() {
		since = q.Since.String()
	}
	encoded, err := peer.ReadForMember(ctx, string(r.cfg.Res), q.Off, q.Len, since)
	if errors.Is(err, errors.ErrUnsupported) {
		return r.readFromOlderRelease(ctx, peer, q.Range)
	}
	if err != nil {
		return Answer{}, err
	}
	content, err := replicaread.Decode(encoded, q.Len)
	return Answer{Content: content}, err
}

// readFromOlderRelease asks a member that reports neither its position before the read nor the identity of its log.
// Both are taken from its links instead.
func (r *Reader) readFromOlderRelease(ctx context.Context, peer *transport.Peer, wanted extent.Range) (Answer, error) {
	v := r.view()
	if !v.follows(peer.Name(), r.cfg.Node) { // later releases make this check themselves
		return Answer{}, errors.New("it does not follow this node")
	}
	from := v.diskPosition(peer.Name())
	data := make([]byte, wanted.Len)
	answer, err := r.readSince(ctx, peer, Fill(data, wanted.Off, from))
	if err != nil {
		return Answer{}, err
	}
	return Answer{Content: replicaread.Answer{From: v.contentAt(from), To: v.contentAt(answer.End), Data: data}}, nil
}
