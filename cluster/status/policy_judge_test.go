package status

import (
	"testing"

	"mars/cluster/model/desired"
)

func TestEachKeyHasJudge(t *testing.T) {
	for _, k := range desired.Keys {
		if judges[k.Evidence()] == nil {
			t.Errorf("the row of the key %s names no evidence that has a judge", k.Name)
		}
	}
}
