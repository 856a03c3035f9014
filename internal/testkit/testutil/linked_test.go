package testutil

import (
	"os/exec"
	"strings"
	"testing"
)

// links reports whether packages depend on one whose path contains a text.
func links(t *testing.T, text string, args ...string) bool {
	out, err := exec.Command("go", append([]string{"list", "-deps"}, args...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(out), text)
}

// The programs and the library link no test equipment. The simulation is the negative control.
func TestProductLinksNoTestkit(t *testing.T) {
	const testkit = "mars/internal/testkit/"
	if links(t, testkit, "mars/cmd/marsd", "mars/cmd/marsadm", "mars/cmd/marscsi", "mars/cluster/admin") {
		t.Error("the product imports a package below internal/testkit")
	}
	if !links(t, testkit, "-test", "mars/cluster/sim") {
		t.Error("the check does not find the test equipment of the simulation")
	}
}

func TestOnlyDriverLinksKubernetes(t *testing.T) {
	for _, module := range []string{"k8s.io/", "google.golang.org/grpc"} {
		if links(t, module, "mars/cmd/marsd", "mars/cmd/marsadm") || !links(t, module, "mars/cmd/marscsi") {
			t.Errorf("marscsi is not the one program that links %s", module)
		}
	}
}
