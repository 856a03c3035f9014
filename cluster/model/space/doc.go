// Package space watches the free space of the file system of the logs: its level, and which resources are in emergency
// mode.
package space
