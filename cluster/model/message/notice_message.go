package message

import "time"

// Notice is one notification. docs/operate/NOTIFICATIONS.md describes its JSON.
type Notice struct {
	Text    string     `json:"text"` // the whole message for people; its first line is Subject
	Subject string     `json:"subject"`
	Kind    NoticeKind `json:"kind"`
	Level   string     `json:"level"` // OK, WARNING or CRITICAL
	ID      string     `json:"id"`    // the same in each attempt
	Cluster string     `json:"cluster"`
	Node    string     `json:"node"` // the sender
	Time    time.Time  `json:"time"` // when it was composed

	Problems  []Problem  `json:"problems,omitempty"`
	Failovers []Failover `json:"failovers,omitempty"`
	Resolved  []string   `json:"resolved,omitempty"`
	Deleted   []string   `json:"deleted,omitempty"` // problems that have ended with their resource, replica or node
	Unknown   []string   `json:"unknown,omitempty"` // announced problems that the sender cannot observe now
}

// NoticeKind is the most important reason for a message.
type NoticeKind string

// The kinds.
const (
	NoticeProblem  NoticeKind = "problem"
	NoticeFailover NoticeKind = "failover"
	NoticeDeleted  NoticeKind = "deleted"
	NoticeResolved NoticeKind = "resolved"
	NoticeReminder NoticeKind = "reminder"
	NoticeTest     NoticeKind = "test"
)

// Problem is a problem or an incident of marsadm status.
type Problem struct {
	Level     string   `json:"level"`
	Condition string   `json:"condition"` // or the kind of an incident
	Hosts     []string `json:"hosts,omitempty"`
	Resources []string `json:"resources,omitempty"` // only the first ones of many
	Text      string   `json:"text"`
	Loss      string   `json:"loss,omitempty"` // what the action loses
	Effect    string   `json:"effect,omitempty"`
	Action    string   `json:"action,omitempty"`
	On        string   `json:"action_host,omitempty"`
}

// Failover stands for all failovers of a message that have the same nodes.
type Failover struct {
	From      string    `json:"from"`
	To        string    `json:"to"`
	Automatic bool      `json:"automatic"`
	Count     int       `json:"count"`
	Resources []string  `json:"resources"` // only the first ones of many
	Time      time.Time `json:"time"`      // of the first one
	Text      string    `json:"text"`
}
