package readrepair

import (
	"context"
	"errors"

	"mars/cluster/internal/model/trust"
	"mars/internal/format/lineage"
	"mars/internal/format/replicaread"
	"mars/internal/storage/extent"
	"mars/logfile"
	"mars/symlinktree"
)

// ReadLog reads a range of a log from another member; see replicaread.Source. The state of that member's disk does not
// matter for its logs.
func (x *Replicas) ReadLog(ctx context.Context, log logfile.Name, r extent.Range, use func(replicaread.LogCopy) error) error {
	sources := func() (list []string, refusals error) {
		s := x.r.Links()
		alive := x.cfg.Alive()
		for _, m := range symlinktree.Members(s, x.r.Res) {
			if m != x.r.Node && alive[m] && trust.MaySupply(s, x.r.Res, m) {
				list = append(list, m)
			}
		}
		x.sortSources(s, list)
		return list, nil
	}
	return x.askUntilUsed(ctx, sources, func(ctx context.Context, m string) (func() error, error) {
		start, err := x.readLog(ctx, m, log, extent.Range{Len: lineage.MaxEncoded})
		if err != nil {
			return nil, err
		}
		data, err := x.readLog(ctx, m, log, r)
		return func() error { return use(replicaread.LogCopy{Start: start, Data: data}) }, err
	})
}

var errEnough = errors.New("the range has arrived")

// readLog returns as much of a range of a log as a member has. It uses a subscription, which all releases know.
func (x *Replicas) readLog(ctx context.Context, m string, log logfile.Name, r extent.Range) (data []byte, err error) {
	peer := x.cfg.Peer(m)
	if peer == nil {
		return nil, errNoConnection
	}
	err = peer.Log(ctx, string(x.r.Res), log.String(), r.Off, func(_ int64, piece []byte, durable int64, _ bool) error {
		data = append(data, piece...)
		if r.Off+int64(len(data)) >= min(r.End(), durable) {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return nil, err
	}
	return data[:min(r.Len, int64(len(data)))], nil
}
