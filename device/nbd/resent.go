package nbd

import (
	"slices"

	"github.com/pojntfx/go-nbd/pkg/protocol"

	"mars/internal/format/nbdproto"
)

// Gone implements request.Client: the client has disconnected without DISC.
func (c *conn) Gone() bool { return c.wire.HungUp() && !c.sentDisconnect() }

// sentDisconnect reports whether the last request that the client has sent is DISC. Then it has not sent its requests
// again, and they are executed although it does not wait for the replies.
func (c *conn) sentDisconnect() bool {
	if c.batch.disc {
		return true
	}
	rest := slices.Concat(c.rx.pending(), c.wire.Peek())
	if len(rest) < nbdproto.RequestSize {
		return false
	}
	last := nbdproto.Request(rest[len(rest)-nbdproto.RequestSize:])
	return last.RequestMagic == protocol.TRANSMISSION_MAGIC_REQUEST && last.Type == nbdproto.CmdDisc
}
