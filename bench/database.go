package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// databaseSize is the size of the device below PostgreSQL, in bytes.
const databaseSize = 640 << 20

// databaseTable runs pgbench on marsd, with and without a replica, and on nbdkit. They take turns.
func databaseTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("pgbench") {
		return nil
	}
	rates, err := pgbenchInTurns(ctx, o, starters(bin)[0], withReplica(bin, true), starters(bin)[1])
	if err != nil {
		return err
	}
	rep.add(&table{Title: "pgbench on ext4, a loop device and nbdfuse", Head: []string{"transactions/s", "marsd", "nbdkit", "ratio", "goal"},
		Rows: [][]string{comparedRow("alone", rates[0], rates[2], "1.0"), comparedRow("with a replica on tmpfs", rates[1], rates[2], "0.9")}})
	return nil
}

// pgbenchInTurns returns the transactions per second of each server in each round.
func pgbenchInTurns(ctx context.Context, o options, servers ...starter) (_ [][]float64, err error) {
	o.size = databaseSize
	var sources []rateSource
	for _, st := range servers {
		own := o
		if own.dir, err = os.MkdirTemp(o.dir, "pgbench-"); err != nil {
			return nil, err
		}
		defer os.RemoveAll(own.dir)
		s, err := st.start(ctx, own, own.dir)
		if err != nil {
			return nil, err
		}
		defer s.stop()
		db, err := startDatabase(ctx, s)
		if err != nil {
			return nil, err
		}
		defer db.stop()
		sources = append(sources, db.transactions(o))
	}
	return inTurns(ctx, o.rounds, sources...)
}

// database is PostgreSQL with the tables of pgbench, on ext4 on the device of a server. It needs root.
type database struct {
	server   *server
	bin, dir string
	undo     []func()
}

func startDatabase(ctx context.Context, s *server) (_ *database, err error) {
	db := &database{server: s}
	if db.bin, err = output(ctx, "pg_config", "--bindir"); err != nil {
		return nil, err
	}
	if db.dir, err = os.MkdirTemp("", "mars-pgbench-"); err != nil { // the user postgres may be unable to enter options.dir
		return nil, err
	}
	db.undo = append(db.undo, func() { os.RemoveAll(db.dir) })
	if err = db.start(ctx); err != nil {
		db.stop()
		return nil, fmt.Errorf("PostgreSQL on %s: %w", s.name, err)
	}
	return db, nil
}

func (db *database) start(ctx context.Context) error {
	fuse := db.dir + "/fuse"
	mount := db.dir + "/mount"
	ready := db.dir + "/nbdfuse.pid"
	if _, err := output(ctx, "install", "-d", "-o", "postgres", db.dir, fuse, mount); err != nil {
		return err
	}
	client := &server{socket: fuse}
	if err := client.run(ctx, exec.Command("nbdfuse", "--pidfile", ready, fuse+"/disk", db.server.uri())); err != nil {
		return err
	}
	db.undo = append(db.undo, client.stop)
	if err := client.proc.Await(time.Minute, "nbdfuse serves", func() bool { _, err := os.Stat(ready); return err == nil }); err != nil {
		return err
	}
	for _, step := range []struct{ do, undo []string }{
		{[]string{"mkfs.ext4", "-qF", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0", fuse + "/disk"}, []string{"umount", "-l", fuse}},
		{[]string{"mount", "-o", "loop", fuse + "/disk", mount}, []string{"umount", mount}},
		{do: []string{"chown", "postgres", mount}},
		{do: db.command("initdb", "--no-sync")},
		{db.command("pg_ctl", "-l", db.dir+"/log", "-o", "-k "+db.dir+" -c listen_addresses= -c max_wal_size=256MB", "start"),
			db.command("pg_ctl", "-m", "immediate", "stop")},
		{do: db.command("pgbench", "-qi", "-s", "5")},
	} {
		if step.undo != nil {
			db.undo = append(db.undo, func() { _, _ = output(context.WithoutCancel(ctx), step.undo...) }) // the step may have failed
		}
		if _, err := output(ctx, step.do...); err != nil {
			return err
		}
	}
	return db.settle(ctx)
}

func (db *database) stop() {
	for _, undo := range slices.Backward(db.undo) {
		undo()
	}
}

// command returns the command line for a program of PostgreSQL.
func (db *database) command(program string, args ...string) []string {
	return append([]string{"runuser", "-u", "postgres", "--", "env", "-C", "/", "PGDATA=" + db.dir + "/mount/db", "PGHOST=" + db.dir,
		filepath.Join(db.bin, program)}, args...)
}

// pgbench returns the transactions per second of four clients.
func (db *database) pgbench(ctx context.Context, transactions int) (rate float64, err error) {
	out, err := output(ctx, db.command("pgbench", "-n", "-c", "4", "-t", fmt.Sprint(transactions/4))...)
	if err == nil {
		_, figure, _ := strings.Cut(out, "tps = ")
		_, err = fmt.Sscan(figure, &rate)
	}
	return rate, err
}

func (db *database) transactions(o options) rateSource {
	return func(ctx context.Context) (float64, error) {
		rate, err := db.pgbench(ctx, o.transactions)
		return rate, errors.Join(err, db.settle(ctx))
	}
}

// checkpoint writes all changes to the device, and returns the bytes of WAL since the creation of the database.
func (db *database) checkpoint(ctx context.Context) (wal float64, err error) {
	out, err := output(ctx, db.command("psql", "-XAtq", "-c", "checkpoint", "-c", "select pg_current_wal_lsn() - '0/0'")...)
	if err == nil {
		_, err = fmt.Sscan(out, &wal)
	}
	_, syncErr := output(ctx, "sync", "-f", db.dir+"/mount")
	return wal, errors.Join(err, syncErr)
}

// settle waits until neither the database nor its server has work left.
func (db *database) settle(ctx context.Context) error {
	if _, err := db.checkpoint(ctx); err != nil || db.server.settle == nil {
		return err
	}
	return db.server.settle(ctx)
}

// output runs a command line, and returns its output.
func output(ctx context.Context, line ...string) (string, error) {
	out, err := exec.CommandContext(ctx, line[0], line[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(line, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
