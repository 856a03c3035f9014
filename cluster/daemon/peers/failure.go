package peers

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"mars/cluster/model/message"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/sys/logkey"
	"mars/transport"
)

// noteFailure notes why there is no connection, and the other address at which the peer answers, if there is one.
//
// The failure of a mere relay is published only if it lasts. Each node has to verify and store the message, so in a
// large and busy cluster the messages about timeouts would cause more timeouts.
func (p *peer) noteFailure(err error, other string) {
	p.mu.Lock()
	if other != "" {
		err = fmt.Errorf("%w%s%s", err, status.AnswersAt, other)
	}
	if p.problem == "" {
		p.failing, p.reported = time.Now(), false
	}
	lasts := !p.relayOnly.Load() || time.Since(p.failing) >= ContactRetries*p.set.cfg.RetryMax
	report := p.wanted.Load() && lasts && (!p.reported || p.problem != err.Error())
	p.problem, p.reported = err.Error(), p.reported || report
	since := p.set.cfg.Now().Add(-time.Since(p.failing))
	p.mu.Unlock()
	if report {
		p.set.log.Warn("no connection to peer", logkey.Peer, p.name, logkey.Addr, p.addr, logkey.Err, err)
		text := fmt.Sprintf("connection to '%s' (%s) could not be established: %v", p.name, p.addr, err)
		if t := p.set.tree; errors.Is(err, transport.ErrSecret) && (trust.IsBackup(t, p.name) || trust.IsBackup(t, p.set.cfg.Node)) {
			err = transport.ErrKey // these two know each other only by their keys
		}
		p.set.messages.SetSince(since, message.KeyConnection+p.name,
			message.Message{Text: text, Reason: failureReason(err, other, p.set.id.Key())})
	}
}

// errOtherInstance is the failure of a session in which a refused instance of the peer answers.
var errOtherInstance = errors.New("another machine than the one that stays")

// failureReason classifies why there is no connection. other is as for noteFailure.
func failureReason(err error, other, ownKey string) message.Reason {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	var op *net.OpError
	r := message.Reason{Code: message.Other}
	var otherKey *transport.KeyError
	var otherRelease *releaseError
	switch {
	case errors.As(err, &otherRelease):
		r = message.OtherRelease.With(message.Version, otherRelease.Release.Version).With(message.Older, otherRelease.Older())
	case errors.As(err, &otherKey):
		r = message.OtherKey.With(message.NodeKey, otherKey.Key)
	case is(transport.ErrKey):
		r = message.KeyRejected.With(message.NodeKey, ownKey)
	case is(fs.ErrPermission) && errors.As(err, new(*transport.RemoteError)):
		r.Code = message.NotInvited
	case is(transport.ErrSecret):
		r.Code = message.WrongSecret
	case is(transport.ErrHandshake), is(syscall.ETIMEDOUT) && errors.As(err, &op) && op.Op == "read":
		r.Code = message.TimedOut
	case other != "":
		r = message.OtherAddress.With(message.Addr, other)
	case is(transport.ErrWrongNode, transport.ErrContested, transport.ErrDuplicate, errOtherInstance):
		r.Code = message.OtherNode
	case is(syscall.ECONNREFUSED):
		r.Code = message.Refused
	}
	return r.With(message.Cause, strings.ReplaceAll(err.Error(), "\n", "; "))
}

// clearProblem clears the message about a connection that is not needed any more.
func (p *peer) clearProblem() {
	p.mu.Lock()
	p.problem = ""
	p.mu.Unlock()
	p.set.messages.Say(message.KeyConnection+p.name, "")
}

// ClearOldProblems clears the messages about the connections with connected peers. After a power cut, a peer can return
// an old message of this node after noteConnected has run.
func (s *Set) ClearOldProblems() {
	for _, p := range s.all() {
		p.mu.Lock() // noteFailure publishes a new problem only after this
		if p.exchanged && p.problem == "" {
			s.messages.Say(message.KeyConnection+p.name, "")
		}
		p.mu.Unlock()
	}
}
