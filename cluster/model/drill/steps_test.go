package drill

import (
	"net/netip"
	"testing"

	"mars/cluster/model/service"
)

func TestStepsNameWhatIsNotTested(t *testing.T) {
	const first = "that the copy can be promoted, mount and check of xfs"
	files := service.Local{Volumes: []service.Volume{{Filesystem: "xfs"}}}
	whole := service.Local{Volumes: files.Volumes, Units: []string{"db.service"}, Address: netip.MustParsePrefix("192.0.2.10/24")}
	for want, trial := range map[string]Trial{
		"; not the application": {Service: files},
		", the application with the program db; not the start of the units; not clients at the virtual IP": {Service: whole, Check: "db"},
	} {
		if got := trial.Steps(); got != first+want {
			t.Errorf("%q, want %q", got, first+want)
		}
	}
}
