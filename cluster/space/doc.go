// Package space watches the free space of the file system of the logs: its level, and which resources are in emergency
// mode.
//
// This package is not meant for other programs: use mars/cluster/admin. Its exported names stay, so that programs
// written for a released version compile.
package space
