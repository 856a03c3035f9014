package notifier

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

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
	_, text := o.link("a")
	_, again := o.link("a")
	if len(text) >= symlinktree.MaxValue || text != again || !strings.Contains(text, "last-failover") || len(o.Told.Open) != 200 {
		t.Errorf("%d bytes: %s", len(text), text)
	}
}
