package machine

import (
	"os"
	"strings"
	"testing"
	"time"

	"mars/internal/sys/linux"
)

func TestRecordsEndWithTheBoot(t *testing.T) {
	b := newBench(t)
	b.target.Wish.Volumes = nil
	b.start()
	b.must(b.NoteRestart(time.Hour))
	guard, err := os.ReadFile(b.path("etc/a.service.d/mars.conf"))
	b.must(err)
	_, asserted, _ := strings.Cut(string(guard), "AssertPathExists=")
	asserted, _, _ = strings.Cut(asserted, "\n")
	admits := func(boot string) bool {
		_, err := os.Stat(strings.ReplaceAll(asserted, "%b", boot))
		return err == nil
	}
	if !admits(strings.ReplaceAll(linux.BootID(), "-", "")) || admits("next") {
		t.Errorf("the guard does not hold for exactly this boot:\n%s", guard)
	}
	b.restart()
	if !b.look().StartRecorded || b.RestartRest() == 0 {
		t.Error("the next marsd lacks a record")
	}

	b.must(os.Rename(b.host.bootDir(), b.path("run/boot-former")))
	b.restart()
	if b.look().StartRecorded || b.RestartRest() > 0 || admits("former") {
		t.Error("a record of a former boot is left")
	}
}
