package events

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/logkey"
)

// Channel is the name of the channel of the data port on which nodes copy entries.
const Channel = "events"

const (
	maxRequest = 4096   // bytes
	endPrefix  = "end " // begins the last line of a complete answer
)

// request asks for the entries of a node.
type request struct {
	Origin string            `json:"origin"`
	After  eventlog.Position `json:"after"`
}

// Serve returns the function that answers one request of a peer.
func (k *Keeper) Serve(peer string) (func(io.ReadWriteCloser), error) {
	standing := trust.StandingOf(k.cfg.Tree, peer)
	if standing != trust.Member && standing != trust.Backup {
		return nil, fmt.Errorf("%s does not know %s as a node of the cluster: %w", k.cfg.Node, peer, fs.ErrPermission)
	}
	w := k.writer.Load()
	if w == nil {
		return nil, errors.New("the event log of " + k.cfg.Node + " is not open")
	}
	return func(conn io.ReadWriteCloser) {
		defer conn.Close()
		if err := k.answer(conn, w, peer, standing); err != nil {
			k.cfg.Log.Debug("a request for events has failed", logkey.Peer, peer, logkey.Err, err)
		}
	}, nil
}

func (k *Keeper) answer(conn io.ReadWriter, w *eventlog.Writer, peer string, standing trust.Standing) error {
	var r request
	if err := json.NewDecoder(io.LimitReader(conn, maxRequest)).Decode(&r); err != nil {
		return err
	}
	if r.Origin != k.cfg.Node && (standing == trust.Backup || trust.IsBackup(k.cfg.Tree, k.cfg.Node)) {
		return fmt.Errorf("only full nodes pass on the events of others: %w", fs.ErrPermission)
	}
	newest := w.Position(r.Origin).Newest() // before the entries, so that the answer has all up to this one
	given := schema.Backup.Of(peer).Get(k.cfg.Tree)
	out := bufio.NewWriter(conn)
	err := w.Entries(r.Origin, r.After, func(entry eventlog.Entry) error {
		if standing == trust.Backup {
			var visible bool
			if entry, visible = forBackup(entry, given); !visible {
				return nil
			}
		}
		_, err := out.Write(entry.Append(nil))
		return err
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s%d\n", endPrefix, newest)
	return out.Flush()
}
