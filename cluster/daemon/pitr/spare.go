package pitr

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"time"

	"mars/cluster/model/trust"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// The members repair damaged blocks in each other's snapshots.

// blockKey is the parameter with the offset of a block whose versions a member asks for.
const blockKey = "block"

// spareTimeout is how long a read of a damaged block waits for one member.
const spareTimeout = 10 * time.Second

// Spare asks the other members for their versions of a damaged block; see snapshot.Config.
func (p *Controller) Spare(at logfile.Position, off int64) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		s := p.r.Links()
		for _, m := range symlinktree.Members(s, p.r.Res) {
			if m == p.r.Node || !trust.MaySupply(s, p.r.Res, m) {
				continue
			}
			for version := range slices.Chunk(p.askVersions(m, at, off), blockSize) {
				if !yield(version) {
					return
				}
			}
		}
	}
}

// askVersions returns the versions of a block that a member has, one after the other.
func (p *Controller) askVersions(member string, at logfile.Position, off int64) []byte {
	ctx, cancel := context.WithTimeout(p.ctx, spareTimeout)
	defer cancel()
	var answer bytes.Buffer
	values := url.Values{blockKey: {fmt.Sprint(off)}, "since": {at.String()}}
	if err := p.askPeer(ctx, member, values, LimitedWriter(&answer, snapshot.MaxVersions*blockSize)); err != nil {
		p.r.Log.Info("a member cannot supply a damaged block of a snapshot", logkey.Peer, member, logkey.Err, err)
	}
	return answer.Bytes()
}

// serveVersions answers askVersions.
func (p *Controller) serveVersions(ctx context.Context, text string, at logfile.Position, w io.Writer) (err error) {
	off, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return err
	}
	spec := snapshot.Spec{Name: ".spare-" + rand.Text(), Temporary: true}
	if _, missing := p.store.Open(ctx, spec, timeline.PointInTime{At: at}); missing == nil {
		defer func() { err = errors.Join(err, p.cfg.Store.Delete(spec.Name)) }()
	}
	_, err = w.Write(slices.Concat(snapshot.Versions(p.cfg.Store, at, off)...))
	return err
}
