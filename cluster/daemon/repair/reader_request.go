package repair

import (
	"context"
	"fmt"

	"mars/internal/format/blockquery"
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

// readUnchecked reads what a secondary has, without waiting for its replay.
func (r *Reader) readUnchecked(ctx context.Context, peer *transport.Peer, q Request) (Answer, error) {
	since := transport.Position{Log: blockquery.AnyLog}
	_, err := peer.ReadReplica(ctx, string(r.cfg.Res), q.Off, q.Into, since)
	return Answer{}, err
}

// readWithLineage reads from a member at any position, and learns that position with the identity of its log.
func (r *Reader) readWithLineage(ctx context.Context, peer *transport.Peer, q Request) (Answer, error) {
	since := ""
	if !q.Since.Log.IsZero() {
		since = q.Since.String()
	}
	encoded, err := peer.ReadForMember(ctx, string(r.cfg.Res), q.Off, q.Len, since)
	if err != nil {
		return Answer{}, err
	}
	content, err := blockquery.DecodeAnswer(encoded, q.Len)
	return Answer{Content: content}, err
}
