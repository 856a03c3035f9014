// Package logkey defines the keys of log lines, so that all packages of a node use the same ones.
package logkey

const (
	Node     = "node"
	Peer     = "peer"
	Resource = "resource"
	Root     = "root"
	Path     = "path"
	Addr     = "addr"
	Err      = "err"
	Value    = "value"
	Log      = "logfile"
	Pos      = "pos"
	Action   = "action"

	// Because marks a line as an action that marsd takes by itself, and has its cause. The event log records the message,
	// the cause and Resource, so none of them may quote a secret or the output of a program.
	Because = "because"
)
