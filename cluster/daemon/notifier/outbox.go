package notifier

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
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

	added    time.Time       // when the settings got the destination, or marsd has started
	shared   []schema.Outage // the records of the other nodes
	current  int             // index of the queued message that is tried next; the destination has just refused those before it
	short    bool            // it has also refused the long form of that one
	sends    bool            // this node composes its messages
	busy     bool            // an attempt runs
	failures int             // in a row; the refusal of all queued messages is one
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

	// Version 0.7 ignores the rest, and removes it.
	Outages []schema.Outage          `json:"outages,omitempty"`
	Markers []schema.Outage          `json:"markers,omitempty"` // they join Outages when the queue has been delivered
	Lasted  map[string]time.Duration `json:"lasted,omitempty"`  // see watch.Lasted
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

// save drops the oldest messages if they do not fit, and then what this node has observed.
func (o *outbox) save() error {
	stored := &o.saved
	for {
		content, err := json.Marshal(stored)
		switch {
		case err != nil:
			return err
		case len(content) <= maxContent:
			return o.file.store(content)
		case len(o.Queue) > 1:
			o.dropOldest()
		case stored == &o.saved:
			stored = &saved{Told: o.Told, Queue: o.Queue, Dropped: o.Dropped, Error: o.Error}
		default:
			return fmt.Errorf("the state has %d bytes", len(content))
		}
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
	o.short = o.short && o.current > 0
	o.current = max(0, o.current-1)
}

// next returns the message to deliver.
func (o *outbox) next() *message.Notice {
	m := *o.Queue[o.current].Message
	if o.short {
		m = *shortForm(&m)
	}
	if missed := o.Dropped + o.current; missed > 0 {
		m.Text += "\n" + wording.Count(missed, "earlier message", "earlier messages") + " could not be delivered: see marsadm events."
	}
	return &m
}

// adopt continues with what another node has delivered. That node has announced the problems of the queue, too.
func (o *outbox) adopt(other schema.Ledger) {
	if !hasNews(other, o.Told) {
		return
	}
	o.Told = mergeMessages(o.Told, other)
	o.Markers = nil
	o.setQueue(nil)
	if o.to.IsURL() { // the server works again, whereas sendmail and programs differ between nodes
		o.succeeded()
	}
}

// delivered removes a message from the queue, unless it has been dropped meanwhile. The refused messages before it would
// arrive out of order, so it drops them, and their problems become news again.
func (o *outbox) delivered(id string) {
	i := slices.IndexFunc(o.Queue, func(q queued) bool { return q.Message.ID == id })
	if i < 0 {
		return
	}
	if i > 0 {
		for later := i; later < len(o.Queue); later++ {
			o.Queue[later].Ledger = withoutRefused(o.Queue[later].Ledger, o.Told, o.Queue[i-1].Ledger)
		}
		o.Markers = nil
	}
	o.Told = o.Queue[i].Ledger
	o.setQueue(o.Queue[i+1:])
}

func (o *outbox) setQueue(rest []queued) {
	o.Queue = rest
	o.Dropped = 0
	o.current = 0
	o.short = false
	o.unsaved = true
	o.releaseMarkers()
}

// releaseMarkers lets the other nodes know of the markers, once no message is left that could be lost with this node.
func (o *outbox) releaseMarkers() {
	if len(o.Queue) == 0 {
		o.Outages = append(o.Outages, o.Markers...)
		o.Markers = nil
	}
}

// knownOutages returns the records of all nodes.
func (o *outbox) knownOutages() []schema.Outage { return slices.Concat(o.Outages, o.Markers, o.shared) }

// record takes over the last observation of a watch.
func (o *outbox) record(w *watch) {
	isTold := w.IsAnnounced(o.planned())
	if o.to.Kind == conf.Heartbeat {
		isTold = w.HasPausedHeartbeat
	}
	outages, markers := w.Record(o.Outages, o.knownOutages(), isTold)
	lasted := w.Lasted()
	sameOutages := len(outages)+len(o.Outages) == 0 || reflect.DeepEqual(outages, o.Outages)
	o.unsaved = o.unsaved || !sameOutages || len(markers) > 0 || !maps.Equal(lasted, o.Lasted)
	o.Outages = outages
	o.Markers = append(o.Markers, markers...)
	o.Lasted = lasted
	o.releaseMarkers()
}

func (o *outbox) succeeded() {
	o.setError("")
	o.failures = 0
	o.retryAt = time.Time{}
	o.backoff.Reset()
}

// failed plans the next attempt. After a refusal that is at once, as long as there is something else to try.
func (o *outbox) failed(err error) {
	if o.isRefusal(err) && o.tryAnother() {
		return
	}
	o.failures++
	answer, _ := errors.AsType[statusError](err)
	o.retryAt = time.Now().Add(max(o.backoff.Next(), answer.retryAfter))
	if o.failures >= failureLimit || answer.retryAfter > o.backoff.Max {
		o.setError(err.Error())
	}
}

// isRefusal reports whether the message can be the cause of an error. A failed program and the status 500 do not tell, so
// they count when they have been repeated.
func (o *outbox) isRefusal(err error) bool {
	answer, _ := errors.AsType[statusError](err)
	hasHung := errors.Is(err, errTimeout) || errors.Is(err, errUnkillable)
	isUnclear := answer.code == http.StatusInternalServerError || (!o.to.IsURL() && !hasHung)
	return answer.isPermanent() || (isUnclear && o.failures >= failureLimit)
}

// tryAnother goes on to the short form, or to the next message. After the last one it returns to the first, and is false.
func (o *outbox) tryAnother() bool {
	if len(o.Queue) == 0 {
		return false
	}
	o.short = !o.short
	if o.short {
		return true
	}
	o.current = (o.current + 1) % len(o.Queue)
	return o.current > 0
}

func (o *outbox) setError(text string) {
	o.unsaved = o.unsaved || text != o.Error
	o.Error = text
}

// newestOutages returns as many records as fit into half of a link.
func (o *outbox) newestOutages() []schema.Outage {
	size := 0
	for i, record := range slices.Backward(o.Outages) {
		text, _ := json.Marshal(record) // it cannot fail for this type
		size += len(text)
		if size > symlinktree.MaxValue/2 {
			return o.Outages[i+1:]
		}
	}
	return o.Outages
}

// link returns what the other nodes get to know. A ledger that does not fit is shortened.
func (o *outbox) link(node string, warmup schema.Warmup) (path, text string) {
	state := schema.NotifierState{Name: o.to.String(), Error: o.Error, Ledger: o.Told, Warmup: warmup, Outages: o.newestOutages()}
	for shortened := true; ; state.Ledger, shortened = shorten(state.Ledger) {
		path, text = schema.Notifier.Of(node, o.to.ID).To(state)
		if len(text) < symlinktree.MaxValue || !shortened {
			return path, text
		}
	}
}
