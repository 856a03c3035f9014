//go:build e2e

// Package notify tests notifications.
package notify

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/cluster/status"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

// delay is the setting notify-delay of most tests.
const delay = 10 * time.Second

// message is the documented JSON.
type message struct {
	Text, Subject, Kind, Level, Node string

	Problems  []struct{ Condition, Effect, Action string }
	Failovers []struct {
		From  string
		Count int
	}
	Resolved []string
}

// inbox is a program that stores the messages of all nodes.
type inbox struct {
	t       *testing.T
	program string
}

func newInbox(t *testing.T) inbox {
	in := inbox{t, rig.WorkDir(t) + "/inbox"}
	rig.WriteFile(t, in.program, 0o700, "#!/bin/sh\nexec flock \"$0\" cat >>\"$0.json\"\n")
	testutil.Program(t, "flock")
	return in
}

func (in inbox) messages() (list []message) {
	text, _ := os.ReadFile(in.program + ".json")
	for line := range strings.Lines(string(text)) {
		var m message
		if json.Unmarshal([]byte(line), &m) == nil {
			list = append(list, m)
		}
	}
	return list
}

// await waits for a message with a text in its subject, and returns all messages.
func (in inbox) await(subject string) (list []message) {
	in.t.Helper()
	err := testutil.Poll(3*time.Minute, "a message with "+subject, func() bool {
		list = in.messages()
		return slices.ContainsFunc(list, func(m message) bool { return strings.Contains(m.Subject, subject) })
	})
	if err != nil {
		in.t.Fatalf("%v\n%s", err, texts(list))
	}
	return list
}

// wantOnly waits for a message, which has to have this number.
func (in inbox) wantOnly(number int, subject string) message {
	in.t.Helper()
	list := in.await(subject)
	if len(list) != number {
		in.t.Fatalf("%d messages, want %d:\n%s", len(list), number, texts(list))
	}
	in.t.Logf("%s", list[number-1].Text)
	return list[number-1]
}

// wantNoMore shows that the messages so far are all: it causes a problem on a secondary, whose message has to be the next.
func (in inbox) wantNoMore(count int, secondary *rig.Node) {
	in.t.Helper()
	secondary.Adm("pause-replay", "r0")
	in.wantOnly(count+1, "replay is paused")
}

func texts(list []message) (text string) {
	for _, m := range list {
		text += m.Text + "\n-----\n"
	}
	return text
}

// newCluster starts a long test. The nodes read their settings from a file, and are ready to send when it returns.
func newCluster(t *testing.T, nodes int, settings string, prepare func(*rig.Node), options ...rig.Option) *rig.Cluster {
	c := rig.NewCluster(t, nodes, append(options, rig.Apart())...)
	for _, n := range c.Nodes {
		rig.WriteFile(t, n.Path("marsd.conf"), 0o600, "")
		n.Args = append(slices.Clone(n.Args), "--config", n.Path("marsd.conf"), "--space-reserve", "1M,1M,1M,1M")
		if prepare != nil {
			prepare(n)
		}
	}
	c.Form()
	rig.Replicate(c.Nodes[0], c.Nodes[1], 4*rig.MiB)
	for _, n := range c.Nodes {
		configure(n, settings)
	}
	return c
}

func long(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
}

// to returns the settings for destinations with the short delay.
func to(destinations ...string) string {
	return fmt.Sprintf("notify-delay = %v\nnotify = %s\n", delay, strings.Join(destinations, " "))
}

// configure changes the settings of a running marsd.
func configure(n *rig.Node, settings string) {
	n.T.Helper()
	before := strings.Count(n.Log(), "settings reloaded")
	rig.WriteFile(n.T, n.Path("marsd.conf"), 0o600, settings)
	n.Signal(syscall.SIGHUP)
	n.WaitFor("reloads its settings", func() bool { return strings.Count(n.Log(), "settings reloaded") > before })
}

func summary(n *rig.Node) (sum status.Summary) {
	out, _, _ := n.Try("status", "--json")
	_ = json.Unmarshal([]byte(out), &sum) // the caller waits for a part of it
	return sum
}

func awaitHealth(n *rig.Node) {
	n.T.Helper()
	if err := testutil.Poll(5*time.Minute, "no problems", func() bool { return summary(n).Level == "OK" }); err != nil {
		out, _, _ := n.Try("status")
		n.T.Fatalf("%v\n%s", err, out)
	}
}

func warnsOfDestination(n *rig.Node) bool {
	return slices.ContainsFunc(summary(n).Problems, func(p status.Problem) bool { return p.Condition == "notify-failing" })
}
