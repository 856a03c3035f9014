package sim

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"mars/cluster/model/message"
)

// refusal is a way in which the webhook fails.
type refusal string

const (
	refusesAll      refusal = "refuses all"      // with HTTP 400
	refusesWarnings refusal = "refuses warnings" // with HTTP 400, as a filter does
	refusesLong     refusal = "refuses long"     // with HTTP 413
	isUnreachable   refusal = "is unreachable"
	isBusy          refusal = "is busy" // with HTTP 429 and Retry-After
)

// busyPause is the value of Retry-After.
const busyPause = 20 * time.Second

// stopsAlarms reports whether no critical message can arrive.
func (r refusal) stopsAlarms() bool { return r == refusesAll || r == isUnreachable || r == isBusy }

// receiver is the webhook, and the monitor that expects the heartbeats.
type receiver struct {
	mu         sync.Mutex
	refusal    refusal // "": it works
	messages   []receivedMessage
	heartbeats []time.Duration
}

type receivedMessage struct {
	at time.Duration
	message.Notice
}

func (r *receiver) set(how refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refusal = how
}

// receiverClient carries the requests of one run of marsd.
type receiverClient struct {
	*receiver
	inc         *incarnation
	pausedUntil time.Duration // by Retry-After; guarded by mu
}

// RoundTrip implements http.RoundTripper.
func (c *receiverClient) RoundTrip(request *http.Request) (*http.Response, error) {
	w := c.inc.n.w
	c.mu.Lock()
	defer c.mu.Unlock()
	response := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: http.NoBody}
	if c.inc.isDead() {
		return nil, errors.New("the machine is dead")
	}
	if request.Method == http.MethodGet {
		w.note("heartbeat from %s", c.inc.n.name)
		c.heartbeats = append(c.heartbeats, w.now())
		return response, nil
	}
	var m message.Notice
	if err := json.NewDecoder(request.Body).Decode(&m); err != nil {
		return nil, err
	}
	if c.refusal == isBusy && w.now() < c.pausedUntil {
		w.violation("retry-after", "%s repeats its request %v too early", m.Node, c.pausedUntil-w.now())
	}
	isFiltered := c.refusal == refusesWarnings && m.Level != "CRITICAL"
	switch {
	case c.refusal == isUnreachable:
		return nil, errors.New("no route")
	case c.refusal == refusesAll, isFiltered:
		response.StatusCode = http.StatusBadRequest
	case c.refusal == refusesLong && strings.Count(m.Text, "\n") > 5:
		response.StatusCode = http.StatusRequestEntityTooLarge
	case c.refusal == isBusy:
		response.StatusCode = http.StatusTooManyRequests
		response.Header.Set("Retry-After", strings.TrimSuffix(busyPause.String(), "s"))
		c.pausedUntil = w.now() + busyPause
	default:
		c.messages = append(c.messages, receivedMessage{w.now(), m})
	}
	w.note("HTTP %d for %s: %s", response.StatusCode, m.Node, m.Subject)
	return response, nil
}
