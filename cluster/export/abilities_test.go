package export

import (
	"log/slog"
	"strings"
	"testing"

	"mars/device"
)

// onlyReserves is an export with one ability.
type onlyReserves struct {
	Exported
	reason string
}

func (x *onlyReserves) Reserve(reason string) { x.reason = reason }

// A replacement of the export keeps the abilities that it has, and the log names each missing one.
func TestMissingAbilitiesAreLogged(t *testing.T) {
	var out strings.Builder
	log := slog.New(slog.NewTextHandler(&out, nil))
	newSocketExport(&device.Export{}, log)
	if out.Len() > 0 {
		t.Errorf("the export of the product lacks an ability: %s", &out)
	}
	partial := &onlyReserves{}
	newSocketExport(partial, log).Reserve("hostb is primary")
	if got := out.String(); partial.reason == "" || strings.Count(got, "cannot") != 6 || strings.Contains(got, "refuse") {
		t.Errorf("reason %q, log:\n%s", partial.reason, got)
	}
}
