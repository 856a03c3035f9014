package testutil

import (
	"os/exec"
	"strings"
	"testing"
)

// The programs and the library link no test equipment. The simulation is the negative control.
func TestProductLinksNoTestkit(t *testing.T) {
	links := func(args ...string) bool {
		out, err := exec.Command("go", append([]string{"list", "-deps"}, args...)...).Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(out), "mars/internal/testkit/")
	}
	if links("mars/cmd/marsd", "mars/cmd/marsadm", "mars/cluster/admin") {
		t.Error("the product imports a package below internal/testkit")
	}
	if !links("-test", "mars/cmd/internal/sim") {
		t.Error("the check does not find the test equipment of the simulation")
	}
}
