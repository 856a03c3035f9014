package peers

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"mars/cluster/model/message"
	"mars/transport"
)

// The failure of a relay is published only when it has lasted; that of another peer at once.
func TestShortFailureOfRelayIsNotPublished(t *testing.T) {
	s := newSet(t, "member", "relay")
	published := func(p *peer) bool {
		p.wanted.Store(true)
		p.noteFailure(syscall.ETIMEDOUT, "")
		return s.messages.Get(s.tree, message.KeyConnection+p.name).Text != ""
	}
	relay := s.get("relay")
	relay.relayOnly.Store(true)
	if !published(s.get("member")) || published(relay) {
		t.Error("only the first failure of the member has to be published")
	}
	relay.failing = relay.failing.Add(-ContactRetries * s.cfg.RetryMax)
	if !published(relay) {
		t.Error("a lasting failure of the relay is not published")
	}
	relay.noteConnected()
	if published(relay) {
		t.Error("the next failure of the relay is published at once")
	}
}

// A session with the former address of a peer can end its exchange after the new address has failed. That failure is
// published only once, so the session must not clear it.
func TestSessionAtFormerAddressKeepsFailure(t *testing.T) {
	s := newSet(t, "b")
	former := s.get("b")
	setAddress(t, s, "b", "127.0.0.63:7777")
	present := s.get("b")
	present.wanted.Store(true)
	present.noteFailure(syscall.ENETUNREACH, "127.0.0.62")
	former.noteConnected()
	if m := s.messages.Get(s.tree, message.KeyConnection+"b"); m.Reason.Code != message.OtherAddress {
		t.Errorf("the message about the connection is %+v, want the address at which the peer answers", m)
	}
}

// The reason of a failed connection follows from the type of its error.
func TestFailureReason(t *testing.T) {
	failed := func(op string, errno syscall.Errno) error {
		return &net.OpError{Op: op, Net: "tcp", Err: os.NewSyscallError(op, errno)}
	}
	for _, c := range []struct {
		err   error
		other string
		want  message.Code
	}{
		{transport.ErrSecret, "", message.WrongSecret},
		{transport.ErrSecret, "10.0.0.2", message.WrongSecret},
		{fmt.Errorf("%w: %w", transport.ErrTimeout, transport.ErrHandshake), "", message.TimedOut},
		{failed("read", syscall.ETIMEDOUT), "", message.TimedOut},
		{failed("dial", syscall.ETIMEDOUT), "", message.Other},
		{failed("dial", syscall.ECONNREFUSED), "", message.Refused},
		{failed("dial", syscall.ECONNREFUSED), "10.0.0.2", message.OtherAddress},
		{transport.ErrWrongNode, "", message.OtherNode},
		{transport.ErrContested, "", message.OtherNode},
		{errOtherInstance, "", message.OtherNode},
		{transport.ErrTimeout, "", message.Other},
	} {
		s := newSet(t, "b")
		p := s.get("b")
		p.wanted.Store(true)
		p.noteFailure(&transport.Error{Op: "hello", Peer: "b", Err: c.err}, c.other)
		if !strings.Contains(p.problem, c.err.Error()) {
			t.Fatalf("%v: the problem is %q", c.err, p.problem)
		}
		key := message.KeyConnection + "b"
		_, published := s.tree.Get(s.messages.ReasonLink(key))
		got := s.messages.Current(key).Reason
		if !published || got.Code != c.want {
			t.Errorf("%s: reason %v (published: %v), want code %s", p.problem, got, published, c.want)
		}
	}
	if got := failureReason(errors.New("connection refused"), "", ""); got.Code != message.Other {
		t.Errorf("a text is classified as %s", got.Code)
	}
}
