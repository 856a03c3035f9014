package adm

import (
	"io"
	"os"

	"mars/cluster/internal/admin/control"
)

// Env is the environment of marsadm. In the zero value it is that of this process and machine; tests and the demo replace parts of it.
type Env struct {
	control.Env
	// Stdin is read with --singlestep, and after a question.
	Stdin io.Reader
	// InTerminal is set if Stdin is a terminal, so that a person can answer.
	InTerminal bool
	// Terminal is set if the error output is a terminal, so that progress can be shown on it.
	Terminal bool
	// OutTerminal is set if the standard output is a terminal, so that views can have colours.
	OutTerminal bool
}

func (e Env) withDefaults() Env {
	e.Env = e.WithDefaults()
	if e.Stdin == nil {
		e.Stdin = os.Stdin
	}
	return e
}
