//go:build e2e

// Package postgres runs the programs of PostgreSQL against a database of a test.
package postgres

import (
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
)

// Server is a PostgreSQL server on a mounted resource. It listens only on a socket beside its data directory.
type Server struct {
	T                  testing.TB
	Bin, Data, Sockets string
}

// Command returns the arguments of runuser for a program of PostgreSQL.
func (p *Server) Command(program string, args ...string) []string {
	return append([]string{"-u", "postgres", "--", "env", "-C", "/", "PGDATA=" + p.Data, "PGHOST=" + p.Sockets, p.Bin + "/" + program}, args...)
}

// Run runs a program of PostgreSQL, which must succeed, and returns its output.
func (p *Server) Run(program string, args ...string) string {
	p.T.Helper()
	return strings.TrimSpace(rig.Tool(p.T, "runuser", p.Command(program, args...)...))
}

// Query returns the result of a statement.
func (p *Server) Query(sql string) string { p.T.Helper(); return p.Run("psql", "-XAtq", "-c", sql) }

// CountTransactions prints the number of transactions of pgbench if the tables agree about their sum.
const CountTransactions = `select 'transactions ' || count(*) from pgbench_history
	having coalesce(sum(delta), 0) = all (select sum(abalance) from pgbench_accounts union select sum(bbalance) from pgbench_branches)`

// Transactions returns the number in an output of CountTransactions.
func Transactions(t testing.TB, output string) int {
	t.Helper()
	m := regexp.MustCompile(`transactions (\d+)`).FindStringSubmatch(output)
	if m == nil {
		t.Fatalf("the tables of pgbench disagree: %s", output)
	}
	n, _ := strconv.Atoi(m[1])
	return n
}

// SnapshotScript returns the path of the shipped script that starts PostgreSQL from a snapshot.
func SnapshotScript(t testing.TB) string {
	t.Helper()
	path, err := filepath.Abs(rig.Repository + "/packaging/examples/postgresql-snapshot")
	if err != nil {
		t.Fatal(err)
	}
	return path
}
