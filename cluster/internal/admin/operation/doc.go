// Package operation has the administrative operations. Each one is a sequence of checks and plans of package rules, and
// of changes and waits of package control. Package admin offers the common ones to other programs; marsadm calls those
// for experts directly.
//
// The caller has opened the session, and has admitted it to its resource.
package operation
