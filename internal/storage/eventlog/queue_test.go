package eventlog

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/sys/logkey"
	"mars/internal/testkit/crashfs"
)

func TestQueueKeepsAFailoverWhileTheFileSystemIsFull(t *testing.T) {
	n := newNode(t)
	queue := NewQueue(time.Now)
	mend := n.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Err: syscall.ENOSPC, Short: true})
	queue.Record(n.event(Failover, "first"), n.event(Action, "second"))
	if queue.Flush(n.dir) == nil {
		t.Fatal("the file system is not full")
	}
	dropped := n.event(Problem, "flapping")
	queue.Record(slices.Repeat([]Event{dropped}, maxQueued)...)
	queue.Record(n.event(Failover, "last"))
	mend()
	n.must(errors.Join(queue.Flush(n.dir), queue.Flush(n.dir), n.collect()))
	n.want(Failover, "first", "last")
	n.want(Action, "second")
	n.wantGapAt(dropped.Time)
}

func TestActionsDoNotDependOnTheLevelOfTheJournal(t *testing.T) {
	var journal strings.Builder
	var got []Event
	quiet := slog.New(slog.NewTextHandler(&journal, &slog.HandlerOptions{Level: slog.LevelError}))
	log := WithActions(quiet, "a", func(events ...Event) { got = append(got, events...) }).With(logkey.Resource, "db")
	log.Info("deleting a log; look at the space", logkey.Because, "space is low", logkey.Err, "output of a program")
	log.Error("no action")

	if len(got) != 1 || got[0].Text != "deleting a log, because space is low" || !got[0].Concerns("db") || got[0].Host != "a" {
		t.Errorf("%+v", got)
	}
	if strings.Contains(journal.String(), "deleting") || !strings.Contains(journal.String(), `"no action" resource=db`) {
		t.Errorf("the journal has %q", journal.String())
	}
}
