package ops

import (
	"testing"

	"mars/cluster/model/history"
	"mars/internal/format/schema"
)

func TestWriters(t *testing.T) {
	const onlyPrimary = "the primary has written them since log-000000001-a,7"
	for relation, want := range map[history.Kind]string{
		history.Behind:    onlyPrimary,
		history.BeforeGap: onlyPrimary,
		history.Ahead:     "4096 were written on b since log-000000001-a,7, the others by the primary",
	} {
		x := resync{ResyncOffer: schema.ResyncOffer{Local: 4096}, base: "log-000000001-a,7", relation: relation}
		if got := x.writers("b"); got != want {
			t.Errorf("%v: %q, want %q", relation, got, want)
		}
	}
}
