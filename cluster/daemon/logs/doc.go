// Package logs has the parts of a worker that deal with the logs on this node: their files, their real end after a
// crash, the change from one to the next, and the links that tell the peers about them.
package logs
