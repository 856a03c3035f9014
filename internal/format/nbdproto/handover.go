package nbdproto

// This file names the parts of a device that one marsd hands to the next at a reload: the values of nbd.Handed.Kind.
// They are passed between versions, so they never change.

const (
	HandedKernel   = ""         // a connection of the kernel's NBD driver
	HandedListener = "listener" // the listening socket of an export; State is its path
	HandedClient   = "client"   // a connection to that socket; State lists what was negotiated
	HandedFuse     = "fuse"     // a device of nbdfuse; it has no socket, and State describes it
)

// FlushFailed is a word in the State of a Client: the disk has lost writes, and the client has not got that error yet.
const FlushFailed = "flush-failed"
