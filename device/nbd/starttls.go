package nbd

import (
	"crypto/tls"
	"fmt"

	"mars/internal/format/nbdproto"
)

// startTLS handles STARTTLS. What was negotiated before is discarded, because an attacker in the middle could have sent
// it. The handshake never reads ahead, so no plain bytes are taken for protected ones.
func (h *handshake) startTLS(id uint32, data []byte) error {
	switch {
	case len(data) != 0:
		h.refuse(id, nbdproto.RepErrInvalid, "STARTTLS takes no data")
		return h.flush()
	case h.listener.tls == nil:
		h.refuse(id, nbdproto.RepErrUnsup, "this address has no TLS")
		return h.flush()
	case h.secure != nil:
		h.refuse(id, nbdproto.RepErrInvalid, "TLS is in use already")
		return h.flush()
	}
	h.reply(id, nbdproto.RepAck, nil)
	if err := h.flush(); err != nil {
		return err
	}
	secure := tls.Server(h.rw, h.listener.tls)
	if err := secure.Handshake(); err != nil { // the connection's deadline bounds it
		return fmt.Errorf("start TLS: %w", err)
	}
	h.rw, h.secure = secure, secure
	h.structured, h.statusExport = false, nil
	return nil
}
