package cluster

import "mars/internal/sys/logkey"

// Keys of log lines.
const (
	keyNode     = logkey.Node
	keyPeer     = logkey.Peer
	keyResource = logkey.Resource
	keyRoot     = logkey.Root
	keyPath     = logkey.Path
	keyAddr     = logkey.Addr
	keyErr      = logkey.Err
	keyValue    = logkey.Value
	keyLog      = logkey.Log
	keyPos      = logkey.Pos
	keyAction   = logkey.Action
)
