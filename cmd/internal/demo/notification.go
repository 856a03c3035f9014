package demo

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"
)

// notifyDelay replaces the minute for which marsd waits before it announces a problem.
const notifyDelay = "4s"

// notification is the part of a message of marsd that the demo reads.
type notification struct {
	Subject   string
	Text      string
	Failovers []failover
}

type failover struct {
	From, To  string
	Automatic bool
}

// webhook receives notifications on a loopback address, as a chat would.
type webhook struct {
	url    string
	server *http.Server

	mu       sync.Mutex
	received []notification
}

func startWebhook() (*webhook, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for notifications: %w", err)
	}
	path := "/" + rand.Text()
	w := &webhook{url: "http://" + l.Addr().String() + path}
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+path, w.receive)
	w.server = &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	go func() { _ = w.server.Serve(l) }() // ends with close
	return w, nil
}

func (w *webhook) receive(answer http.ResponseWriter, request *http.Request) {
	var n notification
	if err := json.NewDecoder(request.Body).Decode(&n); err != nil {
		http.Error(answer, err.Error(), http.StatusBadRequest)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.received = append(w.received, n)
}

// announced returns the first notification of a failover.
func (w *webhook) announced(want failover) (notification, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.received {
		if slices.Contains(n.Failovers, want) {
			return n, true
		}
	}
	return notification{}, false
}

func (w *webhook) close() { _ = w.server.Close() }

// startNotifications makes a webhook of the demo the destination of all nodes.
func (s *scenario) startNotifications() (err error) {
	if s.webhook, err = startWebhook(); err != nil {
		return err
	}
	for _, n := range s.nodes {
		err = errors.Join(err, n.configure("notify = "+s.webhook.url, "notify-delay = "+notifyDelay))
	}
	return err
}

// stopNotifications removes the webhook from the settings of a cluster that outlives it.
func (s *scenario) stopNotifications() (err error) {
	if s.webhook == nil {
		return nil
	}
	defer s.webhook.close()
	for _, n := range s.nodes {
		err = errors.Join(err, n.configure())
		if n.running() {
			err = errors.Join(err, n.cmd.Process.Signal(syscall.SIGHUP))
		}
	}
	return err
}

// showNotification waits for the message about the failover.
func (s *scenario) showNotification(ctx context.Context) error {
	var message notification
	err := s.until(ctx, "marsd announces the failover", func() (found bool, seen string) {
		message, found = s.webhook.announced(failover{From: s.alpha().name, To: s.beta().name, Automatic: true})
		return found, "no such notification"
	})
	if err != nil {
		return err
	}
	s.ui.check("marsd has sent a notification, here to a webhook:")
	s.ui.output([]byte(message.Text), 20)
	return nil
}
