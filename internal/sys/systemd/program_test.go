package systemd

import (
	"strings"
	"testing"
)

func TestErrorHasEndOfOutput(t *testing.T) {
	err := Run(t.Context(), "/bin/sh", "-c", "printf %05000d 0; echo denied >&2; exit 1")
	if err == nil || !strings.HasSuffix(err.Error(), "0 denied") || len(err.Error()) > 2*maxOutput {
		t.Errorf("the error is %v", err)
	}
}
