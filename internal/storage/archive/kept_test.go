package archive

import (
	"os"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
)

func TestPruneKeepsRestorePointWithoutNote(t *testing.T) {
	w := newAuthor(t, 1, 8*blockSize)
	w.note(Facts{Policy: schema.ArchiveRetention{Keep: testDay}})
	w.days(1)
	marked := w.tip
	w.log(testDay)
	w.days(3)
	restorePoints := map[string]string{"m": marked.At.String()}
	_, err := w.open().Prune(t.Context(), Pruning{Now: w.now, AtOnce: true, RestorePoints: restorePoints})
	must(t, err)
	w.note(Facts{Marks: restorePoints})
	must(t, restore(t, w.open(), timeline.PointInTime{RestorePoint: "m"}, marked.data))
}

// Tools like rsync --backup leave such copies.
func TestCopyDoesNotReplaceObject(t *testing.T) {
	w := newAuthor(t, 1, 8*blockSize)
	w.note(Facts{})
	w.days(1)
	file := w.files("*.day.*")[0]
	must(t, os.Link(file, file+"~"))
	_, err := w.open().Prune(t.Context(), Pruning{Now: w.now, AtOnce: true})
	must(t, err)
	must(t, restore(t, w.open(), timeline.PointInTime{}, w.tip.data))
}
