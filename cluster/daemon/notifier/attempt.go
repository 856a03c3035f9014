package notifier

import (
	"context"
	"errors"
	"slices"
	"time"

	"mars/cluster/model/message"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
)

const (
	attemptTimeout = 15 * time.Second
	killTimeout    = 5 * time.Second // after that
)

var errUnkillable = errors.New("it hangs, and cannot be killed")

// result is the end of an attempt.
type result struct {
	outbox  *outbox
	message *message.Notice     // nil for a heartbeat
	test    schema.NotifyResult // the beginning of the answer; zero unless it is a test
	output  string
	err     error
}

// startAttempts delivers the next message of each outbox. A node that is no longer the sender goes on with its queue
// until another node has delivered something.
func (n *Notifier) startAttempts(ctx context.Context) {
	for _, o := range n.outboxes {
		switch {
		case o.busy || time.Now().Before(o.retryAt):
		case len(o.Queue) > 0:
			o.busy = true
			go n.attempt(ctx, n.webClient(), result{outbox: o, message: o.next()})
		case o.to.Kind == conf.Heartbeat && n.sendsHeartbeat(o):
			o.busy = true
			go n.attempt(ctx, n.webClient(), result{outbox: o})
		}
	}
}

// sendsHeartbeat reports whether this node can say that all is well. A node whose heartbeat fails goes on, because only a
// further request can end that warning. A long delay does not prolong the wait after a start, which a monitor would notice.
func (n *Notifier) sendsHeartbeat(o *outbox) bool {
	hasTurn := o.sends || o.Error != ""
	if !hasTurn || n.watched() < n.pingInterval() {
		return false
	}
	known := o.knownOutages()
	for _, other := range n.outboxes { // an outage that a message has announced needs no pause
		known = append(known, lists.Filter(slices.Concat(other.Outages, other.shared), func(r schema.Outage) bool { return r.Told })...)
	}
	return n.observer.watch.AllIsWell(o.to.ID) && !n.observer.watch.PausesHeartbeat(known)
}

func (n *Notifier) webClient() webClient { return webClient{proxy: n.Proxy, transport: n.Transport} }

// attempt runs beside the Notifier, so that a destination that hangs delays no other.
func (n *Notifier) attempt(ctx context.Context, web webClient, r result) {
	limited, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	ended := r
	send := func() { ended.output, ended.err = deliver(limited, web, ended.outbox.to, ended.message) }
	if r.outbox.calls.DoContext(ctx, attemptTimeout+killTimeout, send) {
		r = ended
	} else {
		r.err = errUnkillable
	}
	if ctx.Err() != nil {
		return
	}
	select {
	case n.results <- r:
	case <-ctx.Done():
	}
}

func (n *Notifier) finish(r result) {
	o := r.outbox
	if r.test.Token != "" {
		n.finishTest(r)
		return
	}
	o.busy = false
	switch {
	case r.err != nil:
		before := o.failures
		o.failed(r.err)
		if o.failures > before && (o.failures == 1 || o.failures == failureLimit) {
			n.Log.Warn("a notification has failed, and will be repeated", "destination", o.to.String(), logkey.Err, r.err)
		}
	case r.message == nil:
		o.succeeded()
		o.retryAt = time.Now().Add(n.pingInterval())
	default:
		o.succeeded()
		o.delivered(r.message.ID)
		n.Log.Info("notification sent", "destination", o.to.String(), "subject", r.message.Subject)
	}
}
