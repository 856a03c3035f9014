package notifier

import (
	"encoding/json"
	"fmt"
	"time"

	"mars/cluster/model/message"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

const (
	maxQueued = 32
	// failureLimit is the number of failed attempts in a row after which status warns, and another node takes over.
	failureLimit = 3
)

// outbox is the state of one destination on this node.
type outbox struct {
	to conf.Destination
	saved
	file    slotFile
	unsaved bool

	added    time.Time // when the settings got the destination, or marsd has started
	sends    bool      // this node composes its messages
	busy     bool      // an attempt runs
	failures int       // attempts in a row
	retryAt  time.Time
	backoff  wait.Backoff
	calls    wait.CallTimeout
}

// saved is the part of an outbox that survives a restart.
type saved struct {
	Told    schema.Ledger `json:"told"` // after the last delivered message of any node
	Queue   []queued      `json:"queue,omitempty"`
	Dropped int           `json:"dropped,omitempty"` // messages before the queue
	Error   string        `json:"error,omitempty"`
}

// queued is an undelivered message.
type queued struct {
	Message *message.Notice `json:"message"`
	Ledger  schema.Ledger   `json:"ledger"` // after its delivery
}

func (o *outbox) load() {
	var stored saved
	if json.Unmarshal(o.file.load(), &stored) == nil {
		o.saved = stored
	}
	o.unsaved = true // this creates the file while there is space
}

// save drops the oldest messages if they do not fit.
func (o *outbox) save() error {
	for {
		content, err := json.Marshal(o.saved)
		switch {
		case err != nil:
			return err
		case len(content) <= maxContent:
			return o.file.store(content)
		case len(o.Queue) <= 1:
			return fmt.Errorf("the state has %d bytes", len(content))
		}
		o.dropOldest()
	}
}

// planned returns the ledger after all queued messages.
func (o *outbox) planned() schema.Ledger {
	if len(o.Queue) == 0 {
		return o.Told
	}
	return o.Queue[len(o.Queue)-1].Ledger
}

func (o *outbox) enqueue(m *message.Notice, after schema.Ledger) {
	o.Queue = append(o.Queue, queued{m, after})
	if len(o.Queue) > maxQueued {
		o.dropOldest()
	}
	o.unsaved = true
}

func (o *outbox) dropOldest() {
	o.Queue = o.Queue[1:]
	o.Dropped++
}

// next returns the message to deliver.
func (o *outbox) next() *message.Notice {
	m := *o.Queue[0].Message
	if o.Dropped > 0 {
		m.Text += "\n" + wording.Count(o.Dropped, "earlier message", "earlier messages") + " could not be delivered: see marsadm events."
	}
	return &m
}

// adopt continues with what another node has delivered. That node has announced the problems of the queue, too.
func (o *outbox) adopt(other schema.Ledger) {
	if !hasNews(other, o.Told) {
		return
	}
	o.Told = mergeMessages(o.Told, other)
	o.Queue = nil
	o.Dropped = 0
	o.unsaved = true
	if o.to.IsURL() { // the server works again, whereas sendmail and programs differ between nodes
		o.succeeded()
	}
}

// delivered removes a message from the queue, unless it has been dropped meanwhile.
func (o *outbox) delivered(id string) {
	if len(o.Queue) == 0 || o.Queue[0].Message.ID != id {
		return
	}
	o.Told = o.Queue[0].Ledger
	o.Queue = o.Queue[1:]
	o.Dropped = 0
	o.unsaved = true
}

func (o *outbox) succeeded() {
	o.setError("")
	o.failures = 0
	o.retryAt = time.Time{}
	o.backoff.Reset()
}

func (o *outbox) failed(err error) {
	o.failures++
	o.retryAt = time.Now().Add(o.backoff.Next())
	if o.failures >= failureLimit {
		o.setError(err.Error())
	}
}

func (o *outbox) setError(text string) {
	o.unsaved = o.unsaved || text != o.Error
	o.Error = text
}

// link returns what the other nodes get to know. A ledger that does not fit is shortened.
func (o *outbox) link(node string) (path, text string) {
	state := schema.NotifierState{Name: o.to.String(), Error: o.Error, Ledger: o.Told}
	for shortened := true; ; state.Ledger, shortened = shorten(state.Ledger) {
		path, text = schema.Notifier.Of(node, o.to.ID).To(state)
		if len(text) < symlinktree.MaxValue || !shortened {
			return path, text
		}
	}
}
