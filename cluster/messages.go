package cluster

import (
	"fmt"
	"path"
	"strings"
	"time"

	"mars/cluster/plan"
	"mars/device"
	"mars/symlinktree"
)

// Keys of messages. Those of decisions are in package plan, those about devices in package export.
const (
	msgSecret     = "err-secret"      // about the node
	msgSecretFile = "wrn-secret-file" // likewise, while marsd goes on with the secret that it has
	msgBroken     = "err-broken-link"
	msgConnection = "needed-connection-with-" // followed by the name of the peer
	msgLog        = "err-log"
	msgRefused    = "err-log-refused"
	msgLinks      = "err-links"
	msgLogRemoved = "wrn-log-removed"
	msgStaleCopy  = "wrn-log-stale"
	msgLogChanged = "wrn-log-changed"
	msgDisk       = "err-disk"
	msgHeld       = "inf-disk-held"
	msgThrottled  = "wrn-write-throttled"
)

// messages are the links msg-KEY in a directory of status links of this node. Nothing else stores what was published,
// so a restarted marsd clears what is not true any more.
type messages struct {
	n   *Node
	dir string
}

// messages returns those about the node.
func (n *Node) messages() messages {
	return messages{n, path.Dir(symlinktree.ActualPath(n.cfg.Node, "time"))}
}

// messages returns those about the resource.
func (w *worker) messages() messages { return messages{w.n, w.Res.ActualDir(w.Node)} }

// messageValue returns the value of a msg- link: real stamp, Lamport stamp, text.
func (n *Node) messageValue(text string) string { return n.messageValueSince(n.cfg.Now(), text) }

// messageValueSince is messageValue for something that began earlier.
func (n *Node) messageValueSince(since time.Time, text string) string {
	return symlinktree.CutValue(symlinktree.Stamp(since.UnixNano()).String() + " " + n.tree.Clock().Now().String() + " " + strings.ReplaceAll(text, "\n", "; "))
}

func (m messages) link(key string) (v symlinktree.Message, known bool) {
	s, known := m.n.tree.Get(m.dir + "/msg-" + key)
	v, err := symlinktree.ParseMessage(s)
	return v, known && err == nil
}

// text returns the text of a message, "" if there is none.
func (m messages) text(key string) string {
	v, _ := m.link(key)
	return v.Text
}

// set publishes a message if its text is new. An empty text clears it.
func (m messages) set(key, text string) { m.setSince(m.n.cfg.Now(), key, text) }

// setSince is set for something that began earlier.
func (m messages) setSince(since time.Time, key, text string) {
	path, now := m.dir+"/msg-"+key, symlinktree.MessageOK
	if text != "" {
		now = m.n.messageValueSince(since, text)
	}
	old, known := m.n.tree.Get(path)
	was, err := symlinktree.ParseMessage(old)
	is, _ := symlinktree.ParseMessage(now)
	if !known && text == "" || known && err == nil && was.Text == is.Text {
		return
	}
	m.n.put(path, now)
}

// publish publishes these messages and clears all others.
func (m messages) publish(msgs map[string]string) {
	for key, text := range msgs {
		m.set(key, text)
	}
	for _, e := range m.n.tree.List(m.dir) {
		if key, ok := strings.CutPrefix(path.Base(e.Path), "msg-"); ok && msgs[key] == "" && e.Value != symlinktree.MessageOK {
			m.n.put(e.Path, symlinktree.MessageOK)
		}
	}
}

// publishMessages adds the messages about log, position and copies, publishes all, and clears the others.
func (w *worker) publishMessages(msgs map[string]string, st device.Status) {
	if st.LogErr != nil {
		msgs[msgLog] = fmt.Sprintf("log of %s on %s: %v", w.Res, w.Node, st.LogErr)
	}
	if st.Throttled && st.Mode == device.Logging {
		msgs[msgThrottled] = fmt.Sprintf("large writes to %s on %s are slowed down: more than %d%% of the file system of the logs are in use (--write-throttle-start-percent)",
			w.Res, w.Node, w.n.cfg.Throttle.StartPercent)
	}
	if refused := w.refusedLog(st); refused != nil {
		msgs[msgRefused] = refused.Error()
	}
	if st.JournalErr != nil {
		msgs[msgLinks] = fmt.Sprintf("position of %s on %s cannot be written: %v", w.Res, w.Node, st.JournalErr)
	}
	if text := w.fetch.Damaged(); text != "" {
		msgs[msgLogChanged] = text
	}
	m := w.messages()
	if w.step.retrying() { // the cause of the failure stays until the step succeeds
		msgs[plan.ReasonTransition] = m.text(plan.ReasonTransition)
	}
	if _, known := m.link(plan.ReasonReplayStop); !known {
		w.Put(w.Actual("msg-"+plan.ReasonReplayStop), symlinktree.MessageOK) // marsadm warns when it is missing
	}
	m.publish(msgs)
}
