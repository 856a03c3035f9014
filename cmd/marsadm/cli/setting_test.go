package cli

import (
	"strings"
	"testing"

	"mars/cluster/model/setting"
)

func TestCommandsOfSettings(t *testing.T) {
	for _, v := range allVerbs() {
		if v.setting == nil && strings.HasPrefix(v.name, "set-") {
			t.Errorf("%s has no row in the package setting: declare it with setVerb", v.name)
		}
	}
	for _, row := range setting.Rows() {
		if findVerb(row.Command) == nil {
			t.Errorf("the setting %s has no command", row.Key)
		}
	}
}
