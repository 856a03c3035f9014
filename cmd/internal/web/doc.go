// Package web is the HTTP server of marsd --http. It lets monitoring systems and operators watch the cluster without a
// login on a node: it serves metrics for Prometheus, health checks and the status page. All of them show the reports of
// cluster/status.
//
// # Guarantees
//
// The server is read-only. It refuses requests that would change something, have a body, or name an unknown host. The
// check of the host name keeps foreign web pages from reading the server by DNS rebinding. Connections, requests and
// waits are bounded. marsd runs even if the port cannot be used.
//
// # Non-guarantees
//
// There is no TLS and no password: every program that reaches the port can read everything that marsadm view shows.
package web
