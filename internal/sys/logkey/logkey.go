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
)
