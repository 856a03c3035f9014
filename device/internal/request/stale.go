package request

import (
	"errors"
	"time"
)

// A client that waits too long for an answer disconnects and sends the request again on another connection: the kernel
// does, and so does qemu. If the first copy of a write were then executed, it could overwrite newer data. So no request
// of a client that has disconnected is executed.

// ErrClientGone means that a request is not executed because its client has disconnected.
var ErrClientGone = errors.New("its client has disconnected, and may have sent the request again elsewhere")

// CheckInterval is how long a client counts as connected after Client.Gone has returned false. It is shorter than the
// time in which a client can disconnect, send a request again, receive the answer and send a newer write.
const CheckInterval = time.Millisecond

// checkClient returns ErrClientGone if the client has disconnected. It is Op.Current.
func (q *Queue) checkClient() error {
	if time.Since(q.checked) < CheckInterval {
		return nil
	}
	if q.client.Gone() {
		return ErrClientGone
	}
	q.checked = time.Now()
	return nil
}
