package peers

import (
	"context"
	"time"

	"mars/internal/sys/logkey"
)

// NudgeTimeout is how long a peer has to answer a nudge. Its answer arrives in its change feed.
const NudgeTimeout = 2 * time.Second

// NudgeAll asks every peer to publish its present state and to look for changes here. It does not wait for the
// answers.
func (s *Set) NudgeAll(ctx context.Context) {
	s.callPeers(ctx, func(ctx context.Context, p *peer) error { return p.client.Nudge(ctx) })
}

// GreetAll sends the address of this node to every peer, and compares the clocks. It does not wait, either.
func (s *Set) GreetAll(ctx context.Context) {
	s.callPeers(ctx, func(ctx context.Context, p *peer) error {
		asked := time.Now()
		hello, err := p.client.Hello(ctx, s.helloTo(p.name, ""))
		s.compareClock(p.name, hello.Clock, time.Since(asked))
		return err
	})
}

func (s *Set) callPeers(ctx context.Context, tell func(ctx context.Context, p *peer) error) {
	for _, p := range s.all() {
		p.nudge()
		s.cfg.Spawn(func() {
			ctx, cancel := context.WithTimeout(ctx, NudgeTimeout)
			defer cancel()
			if err := tell(ctx, p); err != nil {
				s.log.Debug("peer does not answer a nudge", logkey.Peer, p.name, logkey.Err, err)
			}
		})
	}
}

// Retry makes the session with a peer try to connect now, if it pauses.
func (s *Set) Retry(name string) {
	if p := s.get(name); p != nil {
		p.nudge()
	}
}
