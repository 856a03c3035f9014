package worker

import (
	"fmt"

	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
)

// Keys of messages. Those of decisions are in package plan, those about devices in package export.
const (
	msgBroken     = message.KeyBroken
	msgLog        = "err-log"
	msgRefused    = message.KeyRefused
	msgLinks      = "err-links"
	msgLogChanged = "wrn-log-changed"
	msgThrottled  = "wrn-write-throttled"
)

// messages returns those about the resource.
func (w *Worker) messages() message.Board {
	return message.Board{Source: message.Of(w.Res, w.Node), Tree: w.Tree, Log: w.cfg.Log, Now: w.cfg.Now}
}

// publishMessages adds the messages about log, position and copies, publishes all, and clears the others.
func (w *Worker) publishMessages(msgs message.Set, st device.Status) {
	if st.LogErr != nil {
		msgs.Say(msgLog, fmt.Sprintf("log of %s on %s: %v", w.Res, w.Node, st.LogErr))
	}
	if st.Throttled && st.Mode == device.Logging {
		msgs.Say(msgThrottled,
			fmt.Sprintf("large writes to %s on %s are slowed down: "+
				"more than %d%% of the file system of the logs are in use (--write-throttle-start-percent)",
				w.Res, w.Node, w.cfg.Throttle.StartPercent))
	}
	if eng := w.Engine(); eng != nil && st.Mode == device.Logging && eng.WaitsForWriteback() {
		msgs.Say(msgThrottled, fmt.Sprintf("writes to %s on %s are slowed down to the speed of its disk, "+
			"because the log that the disk lacks would fill the file system of the logs", w.Res, w.Node))
	}
	if refused := w.refusedLog(st); refused != nil {
		msgs.Say(msgRefused, refused.Error())
	}
	if st.JournalErr != nil {
		msgs.Say(msgLinks, fmt.Sprintf("position of %s on %s cannot be written: %v", w.Res, w.Node, st.JournalErr))
	}
	if text := w.Fetcher.Damaged(); text != "" {
		msgs.Say(msgLogChanged, text)
	}
	w.PITR.ReportUndo(msgs)
	m := w.messages()
	if text, disk := msgs[plan.ReasonTransition].Text, message.OfDisk(w.step.err); text != "" && disk.Arg(message.Path) != "" {
		msgs[plan.ReasonTransition] = message.Message{Text: text, Reason: disk}
	}
	if w.step.retrying() { // the cause of the failure stays until the step succeeds
		msgs[plan.ReasonTransition] = m.Current(plan.ReasonTransition).Message
	}
	if link := schema.Message.Of(w.Res, w.Node, plan.ReasonReplayStop); !link.Exists(w.Links()) {
		w.Put(link.ToEmpty()) // marsadm warns when it is missing
	}
	m.Publish(msgs)
}
