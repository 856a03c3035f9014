package policy

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/format/value"
)

func TestEncodeKeepsWarnings(t *testing.T) {
	var list []Backup
	for i := range 8 {
		list = append(list, Backup{ArchiveState: schema.ArchiveState{Target: fmt.Sprintf("/%0200d", i), To: value.Stamp(i + 1)}})
	}
	list[0].Problem, list[1].MaxAge = "lost", 60
	text := EncodeBackups(list)
	newest := schema.BackedUp.Of("r", "a").Parse(text).V
	if len(text) > value.MaxLink || newest != list[7].ArchiveState || !strings.Contains(text, "lost") || !strings.Contains(text, "max_age") {
		t.Error(text)
	}
}

func TestEncodeKeepsNewestBesideDeletedTargets(t *testing.T) {
	var list []Backup
	for i := range 8 {
		list = append(list, Backup{ArchiveState: schema.ArchiveState{Target: fmt.Sprintf("/%0200d", i), To: value.Stamp(i + 1), Problem: TargetAway}})
	}
	list[7].Problem = ""
	if newest := schema.BackedUp.Of("r", "a").Parse(EncodeBackups(list)).V; newest != list[7].ArchiveState {
		t.Errorf("the newest backup is %+v, want the sound one", newest)
	}
}
