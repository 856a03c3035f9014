package pitr

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"mars/cluster/model/history"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/transport"
)

// Only the primary knows the current end of the log. A secondary asks for it to set a restore point there, and to know
// that it has all writes up to a time.

// presentKey is the parameter of that question. Its value is the name of a restore point, or empty.
const presentKey = "present"

// AsksPresent reports whether Serve takes a query for that question, whose answer has no content.
func AsksPresent(query url.Values) bool { return query.Has(presentKey) }

// refusalPrefix begins the answer of a primary that refuses a restore point. Any error counts as errNoPrimary.
const refusalPrefix = "refused: "

// timeout returns how long a secondary waits for the primary, and then for its own replay.
func (p *Controller) timeout() time.Duration { return 3 * max(p.cfg.Poll, time.Second) }

var errNoPrimary = errors.New("no primary answers")

// logging returns the engine if this node is the actual primary; else nil.
func (p *Controller) logging() *device.Engine {
	if eng := p.r.Engine(); eng != nil {
		switch eng.Status().Mode {
		case device.Logging, device.LogFailed, device.Draining, device.Bypassing:
			return eng
		}
	}
	return nil
}

// present returns the end of the log of this primary. If a name is given, it first writes a restore point of that name.
func (p *Controller) present(ctx context.Context, eng *device.Engine, name string) (logfile.Position, error) {
	if name != "" {
		return p.restorePointLog(ctx, eng, name)
	}
	if st := eng.Status(); st.Mode == device.Logging {
		return st.IngestEnd, nil
	}
	return logfile.Position{}, fmt.Errorf("%s does not log its writes now", p.r.Node)
}

// servePresent answers AskPrimary.
func (p *Controller) servePresent(ctx context.Context, name string, mayRestorePoint bool, w io.Writer) error {
	eng := p.logging()
	switch {
	case eng == nil:
		return fmt.Errorf("%s is not the primary", p.r.Node)
	case name != "" && (!mayRestorePoint || timeline.CheckRestorePointName(name) != nil):
		return errors.New("the primary does not accept this restore point")
	}
	at, err := p.present(ctx, eng, name)
	text := at.String()
	if err != nil {
		text = refusalPrefix + err.Error()
	}
	_, err = io.WriteString(w, text)
	return err
}

// AskPrimary returns the end of the log of the primary, which can be this node. Like present, it can set a restore
// point first. The error wraps errNoPrimary if the primary is unreachable.
func (p *Controller) AskPrimary(ctx context.Context, name string) (logfile.Position, error) {
	if eng := p.logging(); eng != nil {
		return p.present(ctx, eng, name)
	}
	primary := schema.Primary.Of(p.r.Res).Get(p.r.Tree)
	var peer *transport.Peer
	if primary != p.r.Node && p.cfg.Alive()[primary] {
		peer = p.cfg.Peer(primary)
	}
	if peer == nil {
		return logfile.Position{}, errNoPrimary
	}
	answer, err := p.askBriefly(ctx, peer, url.Values{presentKey: {name}})
	if err != nil {
		return logfile.Position{}, fmt.Errorf("%w: %w", errNoPrimary, err)
	}
	if why, refused := strings.CutPrefix(answer, refusalPrefix); refused {
		return logfile.Position{}, fmt.Errorf("(%s) %s", primary, why)
	}
	return logfile.ParsePosition(answer)
}

// askBriefly returns the answer of a primary to a question that it answers within the timeout.
func (p *Controller) askBriefly(ctx context.Context, peer *transport.Peer, query url.Values) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, p.timeout())
	defer cancel()
	var answer bytes.Buffer
	err := peer.Past(ctx, string(p.r.Res), query, LimitedWriter(&answer, blockSize))
	return answer.String(), err
}

// checkComplete returns an error unless the timeline has every write up to a time. It can wait for replay.
func (p *Controller) checkComplete(ctx context.Context, eng *device.Engine, at time.Time) error {
	complete := func() bool {
		err := eng.WriteBack(ctx)
		return err == nil && !at.After(p.CompleteUntil(eng.Status().Applied))
	}
	if line := p.store.Timeline(); !line.Growing() || p.logging() != nil || line.HasWriteAfter(at) || complete() {
		return nil
	}
	// Without an answer of the primary, its next heartbeat can still cover a recent time.
	timeout := p.timeout()
	if present, err := p.AskPrimary(ctx, ""); err == nil || p.cfg.Now().Sub(at) < timeout {
		for end := time.Now().Add(timeout); time.Now().Before(end) && ctx.Err() == nil; wait.Sleep(ctx, p.cfg.Poll/minPause) {
			if complete() || (err == nil && !extent.After(present, eng.Status().Applied)) {
				return nil
			}
		}
	}
	has := "it cannot tell up to when it has them"
	if until := p.CompleteUntil(eng.Status().Applied); !until.IsZero() {
		has = "it has them up to " + timeline.ExactText(until.Local())
	}
	return fmt.Errorf("%s %w: %s may lack writes, because it lags or no primary answers; %s",
		timeline.TimeText(at), timeline.ErrOutside, p.r.Node, has)
}

// CompleteUntil returns the last time up to which a disk at a position is known to have every write; zero if there is
// none.
func (p *Controller) CompleteUntil(at logfile.Position) time.Time {
	var until time.Time
	if line := p.store.Timeline(); line.Growing() {
		until = line.LastWrite()
	}
	chain, _ := p.r.Storage()
	if chain == nil {
		return until
	}
	log := logReader{chain, at.Log}
	if stamp, ok := logfile.StampAt(log, at.Offset-1); ok && at.Offset > 0 {
		until = timeline.Later(until, stamp)
	}
	if size, _ := chain.Size(at.Log); size > at.Offset { // the next write has been fetched
		stamp, _ := logfile.StampAt(log, at.Offset)
		return timeline.Later(until, stamp.Add(-time.Microsecond))
	}
	return timeline.Later(until, history.CompleteUntil(p.r.Links(), p.r.Res, p.r.Node))
}

// logReader reads one log of a chain.
type logReader struct {
	chain *logfile.Chain
	log   logfile.Name
}

func (r logReader) ReadAt(p []byte, off int64) (int, error) { return r.chain.ReadAt(r.log, p, off) }
