//go:build e2e

// Package agent runs commands inside a virtual machine for a test outside of it.
// The two talk over one byte stream, a virtio serial port: lines of JSON, requests
// in one direction, replies in the other, many commands at once.
//
// Guarantees: output arrives in the order in which the command wrote it, and all of
// it before the reply that ends the command. A request that makes no sense is
// answered by an error; a stream that makes no sense ends Serve with one.
//
// Non-guarantees: no authentication (the other end is the machine's owner), no flow
// control per command: a command with endless output delays the others.
package agent
