package notifier

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/message"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openOutbox(path string) *outbox {
	o := &outbox{file: slotFile{fs: vfs.OS, path: path}}
	o.load()
	return o
}

func version(node string, count int) schema.Ledger {
	return schema.Ledger{Sender: node, Version: map[string]int64{node: int64(count)}}
}

func TestQueueIsBoundedAndSurvives(t *testing.T) {
	for _, size := range []int{10, 30_000} {
		path := filepath.Join(t.TempDir(), "outbox")
		o := openOutbox(path)
		for i := range 100 {
			o.enqueue(&message.Notice{ID: fmt.Sprint(i), Text: strings.Repeat("x", size)}, version("a", i+1))
		}
		must(t, o.save())
		o = openOutbox(path)
		kept := min(maxQueued, maxContent/size)
		if len(o.Queue) != kept || o.planned().Version["a"] != 100 {
			t.Fatalf("%d messages of %d bytes are kept, want the last %d", len(o.Queue), size, kept)
		}
		if want := fmt.Sprint(100-kept, " earlier messages"); !strings.Contains(o.next().Text, want) {
			t.Errorf("the next message lacks %q", want)
		}
		o.delivered(o.next().ID)
		if strings.Contains(o.next().Text, "earlier") || o.Told.Version["a"] != int64(100-kept+1) {
			t.Errorf("after a delivery: %+v", o.Told)
		}
	}
}

func TestTornWriteKeepsPreviousState(t *testing.T) {
	path := filepath.Join(t.TempDir(), "outbox")
	o := openOutbox(path)
	for _, text := range []string{"first", "second", "third"} {
		o.Error = text
		must(t, o.save())
	}
	data, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, []byte(strings.Replace(string(data), "third", "thirX", 1)), 0o600))
	if got := openOutbox(path).Error; got != "second" {
		t.Errorf("%q", got)
	}
}

func TestDeliveryOfAnotherNodeReplacesQueue(t *testing.T) {
	for kind, keepsWarning := range map[conf.DestinationKind]bool{conf.Webhook: false, conf.Mail: true} {
		o := &outbox{to: conf.Destination{Kind: kind}, saved: saved{Told: version("a", 1)}}
		o.enqueue(&message.Notice{}, version("a", 2))
		for range failureLimit {
			o.failed(errors.New("refused"))
		}
		o.adopt(version("a", 1))
		if len(o.Queue) != 1 || o.Error == "" {
			t.Errorf("%s: a known ledger changes the outbox: %+v", kind, o.saved)
		}
		o.adopt(version("b", 1))
		if len(o.Queue) != 0 || (o.Error != "") != keepsWarning {
			t.Errorf("%s: %+v", kind, o.saved)
		}
	}
}

func TestLargeLedgerFitsIntoLink(t *testing.T) {
	o := &outbox{saved: saved{Told: version("a", 1)}}
	o.Told.Open = make(map[string]schema.ToldProblem)
	o.Told.Failovers = map[string]schema.ToldFailover{"b": {ID: "last-failover"}}
	for i := range 200 {
		o.Told.Open[fmt.Sprint("detached host", i)] = schema.ToldProblem{Text: strings.Repeat("x", 100)}
	}
	_, text := o.link("a", "")
	_, again := o.link("a", "")
	if len(text) >= symlinktree.MaxValue || text != again || !strings.Contains(text, "last-failover") || len(o.Told.Open) != 200 {
		t.Errorf("%d bytes: %s", len(text), text)
	}
}

// attempts lets a destination answer until the outbox pauses, and returns the accepted texts.
func attempts(o *outbox, answer func(*message.Notice) error) (accepted []string) {
	o.retryAt = time.Time{}
	for len(o.Queue) > 0 && o.retryAt.IsZero() {
		m := o.next()
		if err := answer(m); err != nil {
			o.failed(err)
			continue
		}
		accepted = append(accepted, m.Text)
		o.succeeded()
		o.delivered(m.ID)
	}
	return accepted
}

// queueOf returns an outbox with a message for each subject, which is also the key of its problem.
func queueOf(kind conf.DestinationKind, subjects ...string) *outbox {
	o := &outbox{to: conf.Destination{Kind: kind}, backoff: Settings{Delay: time.Minute}.backoff()}
	for _, subject := range subjects {
		ledger := successor(o.planned(), "a")
		ledger.Open[subject] = schema.ToldProblem{Text: subject}
		o.enqueue(&message.Notice{ID: subject, Subject: subject, Text: subject + strings.Repeat(".", 3000)}, ledger)
	}
	return o
}

func TestRefusedMessageBlocksNoLaterOne(t *testing.T) {
	for _, tt := range []struct {
		kind   conf.DestinationKind
		err    error
		rounds int // until the later message arrives; 0: it waits
	}{
		{conf.Webhook, statusError{code: 400}, 1},
		{conf.Webhook, statusError{code: 500}, failureLimit + 1},
		{conf.Program, errors.New("exit status 1"), failureLimit + 1},
		{conf.Program, errTimeout, 0},
		{conf.Webhook, statusError{code: 408}, 0},
		{conf.Webhook, statusError{code: 429}, 0},
		{conf.Webhook, statusError{code: 503}, 0},
		{conf.Webhook, statusError{code: 403, ofProxy: true}, 0},
	} {
		o := queueOf(tt.kind, "refused", "later")
		refuseFirst := func(m *message.Notice) error { return map[string]error{"refused": tt.err}[m.ID] }
		rounds := 0
		for round := 1; round < 10; round++ {
			if got := attempts(o, refuseFirst); len(got) == 1 && strings.Contains(got[0], "1 earlier message") {
				rounds = round
			}
		}
		if _, isTold := o.Told.Open["refused"]; rounds != tt.rounds || isTold {
			t.Errorf("%s, %v: delivered in round %d, want %d; ledger %+v", tt.kind, tt.err, rounds, tt.rounds, o.Told)
		}
	}
}

func TestLongMessageArrivesInShortForm(t *testing.T) {
	got := attempts(queueOf(conf.Webhook, "first", "second"), func(m *message.Notice) error {
		if len(m.Text) > 2000 {
			return statusError{code: 413}
		}
		return nil
	})
	if len(got) != 2 || !strings.HasPrefix(got[0], "first\n") || !strings.HasPrefix(got[1], "second\n") {
		t.Errorf("%q", got)
	}
}

func TestRefusalOfAllMessagesLosesNone(t *testing.T) {
	o := queueOf(conf.Webhook, "first", "second")
	for range failureLimit {
		attempts(o, func(*message.Notice) error { return statusError{code: 401} })
	}
	if o.Error == "" {
		t.Error("status does not warn")
	}
	if got := attempts(o, func(*message.Notice) error { return nil }); len(got) != 2 || !strings.HasPrefix(got[0], "first...") {
		t.Errorf("%.20q", got)
	}
}

func TestPauseOfServerIsObeyed(t *testing.T) {
	for pause, warns := range map[time.Duration]bool{30 * time.Second: false, time.Hour: true} {
		o := queueOf(conf.Webhook, "first")
		earliest := time.Now().Add(pause)
		o.failed(statusError{code: 429, retryAfter: pause})
		if o.retryAt.Before(earliest) || (o.Error != "") != warns {
			t.Errorf("%v: the next attempt is in %v, error %q", pause, time.Until(o.retryAt), o.Error)
		}
	}
}
