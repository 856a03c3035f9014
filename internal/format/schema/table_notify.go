package schema

// Notifications. ID is a digest of a destination; see package conf.
var (
	Notifier = ofHostKey("actual-H/notify-ID", jsonType[NotifierState]("JSON object"), marsd, Ours,
		"H has this destination for [notifications](../operate/NOTIFICATIONS.md): why it fails, what it has been told, and the recent outages; since version 0.7")
	NotifyRequest = ofHost("local-H/notify-test", text, by("notify-test"), Request,
		"a token: send a test message to each destination; since version 0.7")
	NotifyAnswer = ofHostKey("local-H/notify-tested-ID", jsonType[NotifyResult]("JSON object"), marsd, 0,
		"the answer for one destination; since version 0.7")
	OutboxFile = ofHostKey("local-H/outbox-ID", file, marsd, 0,
		"the undelivered notifications of a destination, in two slots that are overwritten in place; since version 0.7")
)

// NotifierState is what a node publishes about one of its destinations.
type NotifierState struct {
	Name   string `json:"name"`            // never a URL
	Error  string `json:"error,omitempty"` // why the node cannot deliver; never the output of a program or a server
	Ledger Ledger `json:"ledger,omitzero"`

	Warmup  Warmup   `json:"warmup,omitempty"`  // since version 0.8
	Outages []Outage `json:"outages,omitempty"` // the recent ones that the node has seen; since version 0.8
}

// Warmup tells how far a node has come after its start. It is empty when the node has watched for the delay.
type Warmup string

// The stages after a start.
const (
	Listening Warmup = "listening" // it learns the state of the others, and sends nothing
	Watching  Warmup = "watching"  // it has watched for less than the delay
)

// Outage is a period in which resources were down, or had another critical condition.
type Outage struct {
	Condition string   `json:"condition"`
	Resources []string `json:"resources"`
	From      int64    `json:"from"` // by the clock of the tree, in milliseconds since 1970
	To        int64    `json:"to"`
	// Told makes it a marker: the destination knows of the outages that have begun before To.
	Told bool `json:"told,omitempty"`
}

// Ledger records what a destination has been told, so that another node can continue without repeating it.
type Ledger struct {
	Sender string `json:"sender,omitempty"` // the node that has changed it last
	// Version counts the changes of each node. It orders ledgers without a clock.
	Version map[string]int64 `json:"version,omitempty"`

	Open      map[string]ToldProblem  `json:"open,omitempty"`      // the problems that are not over, by their keys
	Failovers map[string]ToldFailover `json:"failovers,omitempty"` // the last announced one in the event log of each node
}

// ToldProblem is a problem that has been announced.
type ToldProblem struct {
	Host      string `json:"host,omitempty"`
	Text      string `json:"text,omitempty"`
	Critical  bool   `json:"critical,omitempty"`
	Resources int    `json:"resources,omitempty"`
	Time      int64  `json:"time"` // of its last message, in seconds since 1970

	// Names has the first of its resources, which tell whether its end can be observed; since version 0.8.
	Names []string `json:"names,omitempty"`
	// Worst has its critical conditions with their resources. It is empty if they are unknown; since version 0.8.
	Worst map[string][]string `json:"worst,omitempty"`
}

// ToldFailover identifies an event.
type ToldFailover struct {
	ID   string `json:"id"`
	Time int64  `json:"time"` // of the newest announced one, in nanoseconds since 1970
}

// NotifyResult is the result of a test message.
type NotifyResult struct {
	Token  string `json:"token"`
	Of     int    `json:"of"`   // the number of results with this token
	Name   string `json:"name"` // of the destination
	Error  string `json:"error,omitempty"`
	Output string `json:"output,omitempty"` // the end of what a failed program has printed
}
