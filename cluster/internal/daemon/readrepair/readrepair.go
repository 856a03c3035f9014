// Package readrepair keeps a bad sector or a damaged log record from becoming an I/O error: it reads the data from
// another member instead. See DESIGN.md.
package readrepair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/local"
	"mars/internal/format/lineage"
	"mars/internal/format/position"
	"mars/internal/format/replicaread"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/transport"
)

// Config has what Replicas needs of its node.
type Config struct {
	Peer    func(name string) *transport.Peer // nil: there is no connection
	Alive   func() map[string]bool
	GivenUp func() bool   // this disk can have writes that its log has lost
	Retry   time.Duration // pause before an unreachable member is asked again

	RepairedFile string // path
}

const (
	nextAfter     = 500 * time.Millisecond // without an answer for so long, the next member is asked, too
	heldBackAfter = 5 * time.Second        // likewise if that one is paused or delayed, because its lag has to be scanned
	maxRequests   = 32                     // of a resource at a time
)

// Replicas chooses and asks the members that can supply data of a resource, and answers their requests in turn. It
// implements replicaread.Source, and is safe for concurrent use, except for Round.
type Replicas struct {
	r     *local.Replica
	cfg   Config
	slots chan struct{}

	last    atomic.Value // name of the member that has answered last
	defects atomic.Pointer[replicaread.Defects]
}

// New returns the Replicas of a resource.
func New(r *local.Replica, cfg Config) *Replicas {
	return &Replicas{r: r, cfg: cfg, slots: make(chan struct{}, maxRequests)}
}

// Read reads a range from another member; see replicaread.Source.
func (x *Replicas) Read(ctx context.Context, q replicaread.Request, use func(replicaread.Answer) error) error {
	sources := func() ([]string, error) { return x.sources(q) }
	return x.askUntilUsed(ctx, sources, func(ctx context.Context, m string) (func() error, error) {
		answer, err := x.ask(ctx, m, q)
		return func() error { return use(answer) }, err
	})
}

// question asks one member, and returns the function that uses its answer.
type question func(ctx context.Context, member string) (use func() error, err error)

// askUntilUsed asks the members of sources until an answer was used, or none of them is expected back.
func (x *Replicas) askUntilUsed(ctx context.Context, sources func() (list []string, refusals error), ask question) error {
	for {
		list, refusals := sources()
		again, err := x.askInTurn(ctx, list, ask)
		if err == nil {
			return nil
		}
		if !again || wait.Sleep(ctx, x.cfg.Retry) != nil {
			return errors.Join(err, refusals)
		}
	}
}

type reply struct {
	member string
	use    func() error
	err    error
}

// askInTurn asks one member after the other. again: one of them may answer soon.
func (x *Replicas) askInTurn(ctx context.Context, list []string, ask question) (again bool, err error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	select {
	case x.slots <- struct{}{}:
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	free := sync.OnceFunc(func() { <-x.slots })
	defer free()
	replies := make(chan reply, len(list))
	for open := len(list); open > 0; {
		if len(list) > 0 {
			m := list[0]
			list = list[1:]
			wg.Go(func() {
				use, err := ask(ctx, m)
				replies <- reply{m, use, err}
			})
		}
		timeout := nextAfter
		if len(list) > 0 && x.isHeldBack(x.r.Tree, list[0]) {
			timeout = heldBackAfter
		}
		select {
		case <-time.After(timeout):
		case got := <-replies:
			if got.err != nil {
				again = again || (isTemporary(got.err) && x.cfg.Alive()[got.member])
			} else {
				free() // use can scan logs for long
				got.err = got.use()
			}
			if got.err == nil {
				x.last.Store(got.member)
				return false, nil
			}
			open--
			err = errors.Join(err, fmt.Errorf("%s: %w", got.member, got.err))
		}
	}
	return again, cmp.Or(err, errors.New("no member can be asked"))
}

// isTemporary reports whether a request has failed at the network, or at a marsd that starts or stops.
func isTemporary(err error) bool {
	ofNetwork := errors.As(err, new(*transport.Error)) && !errors.As(err, new(*transport.RemoteError))
	return ofNetwork || errors.Is(err, transport.ErrBusy) || errors.Is(err, transport.ErrClosing)
}

var errNoConnection = errors.New("there is no connection")

// ask makes one request.
func (x *Replicas) ask(ctx context.Context, m string, q replicaread.Request) (replicaread.Answer, error) {
	peer := x.cfg.Peer(m)
	if peer == nil {
		return replicaread.Answer{}, errNoConnection
	}
	since := ""
	if !q.WantsPresent() {
		since = q.Since.String()
	}
	encoded, err := peer.ReadForMember(ctx, string(x.r.Res), q.Off, q.Len, since)
	if errors.Is(err, errors.ErrUnsupported) {
		return x.askOlder(ctx, peer, m, q.Range)
	} else if err != nil {
		return replicaread.Answer{}, err
	}
	return replicaread.Decode(encoded, q.Len)
}

// askOlder asks a member of an older release, which reports neither its position before the read nor the identity of
// its log. Both are taken from its links instead.
func (x *Replicas) askOlder(ctx context.Context, peer *transport.Peer, m string, r extent.Range) (a replicaread.Answer, err error) {
	s, h := x.r.Links(), x.r.History()
	if err := checkOlder(s, h, x.r.Res, m, x.r.Node); err != nil {
		return a, err
	}
	from, data := position.Start(schema.Replay.Of(x.r.Res, m).Get(s)), make([]byte, r.Len)
	end, err := peer.ReadReplica(ctx, string(x.r.Res), r.Off, data, transport.Position{Log: from.Log.String(), Offset: from.Offset})
	if err != nil {
		return a, err
	}
	content := func(at logfile.Position) lineage.LogPoint {
		link, _ := h.Lineage(at.Log)
		return lineage.ContentAt(link.Record, at)
	}
	log, err := logfile.ParseName(end.Log)
	return replicaread.Answer{From: content(from), To: content(logfile.Position{Log: log, Offset: end.Offset}), Data: data}, err
}

// sortSources prefers members that are alive and follow the log, then the one that has answered last, then the least lag.
func (x *Replicas) sortSources(t schema.Getter, list []string) {
	alive, last := x.cfg.Alive(), x.last.Load()
	rank := func(m string) int {
		switch {
		case !alive[m]:
			return 3
		case x.isHeldBack(t, m):
			return 2
		case last != m:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(list, func(a, b string) int {
		atA, atB := schema.Replay.Of(x.r.Res, a).Get(t), schema.Replay.Of(x.r.Res, b).Get(t)
		return cmp.Or(rank(a)-rank(b), atB.Seq-atA.Seq, cmp.Compare(atB.Min, atA.Min))
	})
}

func (x *Replicas) isHeldBack(t schema.Getter, m string) bool {
	res := x.r.Res
	return !schema.AllowReplay.Of(res, m).Get(t) || !schema.Connect.Of(res, m).Get(t) || schema.ReplayDelay.Of(res, m).Get(t) > 0
}
