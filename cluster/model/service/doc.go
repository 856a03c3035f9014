// Package service tells what the primary of a resource has to mount and start, which virtual IP it takes, and when it
// may make a file system. marsd, the commands and status all use it, so that they agree on the service.
//
// # Guarantees
//
//   - Each value of a Spec has passed the checks of package conf, whichever node has written its link.
//   - A service with a link that fails these checks has an obstacle on each node, so no unit starts without its mount.
//   - FormatDue holds for one replica at most, and never again after SpendFormat.
//
// # Non-guarantees
//
//   - The package knows only links. The program that formats also has to find the volume empty.
package service
