package ops

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"mars/cluster/command/control"
	"mars/cluster/model/job"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
)

// feedContent sends the whole content of a resource. It is called again after a restart of marsd.
type feedContent func(context.Context, *job.FeedClient) error

// withFeed calls fill, which waits for job.Fill with the token, and meanwhile sends the content to marsd. An error
// of the content ends fill, and is the result.
func withFeed(ctx context.Context, s *control.Session, token string, content feedContent, fill func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var failed error
	var feeding sync.WaitGroup
	feeding.Go(func() {
		defer cancel()
		for failed == nil && wait.Sleep(ctx, s.Env.Poll) == nil {
			if state := schema.Feed.Of(s.Res, s.Node).Get(s.Tree); state.Token == token { // fill reads the tree
				failed = feedOnce(ctx, s, state, content)
			}
		}
	})
	err := fill(ctx)
	cancel()
	feeding.Wait()
	if failed != nil {
		return failed
	}
	return err
}

// feedOnce returns when one connection has ended. If marsd has closed it, the answer to the request has the cause.
func feedOnce(ctx context.Context, s *control.Session, state schema.FeedState, content feedContent) error {
	conn, err := s.Env.Dial(ctx, "unix", state.Socket)
	if errors.Is(err, os.ErrPermission) {
		return err
	} else if err != nil {
		return nil // the link can be of an earlier marsd
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	client := job.NewFeedClient(conn, state.Token, s.Timeout)
	if err = content(ctx, client); err == nil {
		err = client.End()
	}
	switch {
	case err == nil:
		job.AwaitFeedClose(conn)
	case ctx.Err() != nil:
	case !errors.Is(err, job.ErrFeedBroken):
		return err
	case errors.Is(err, os.ErrDeadlineExceeded):
		return refusal.New(fmt.Sprintf("marsadm why %s", s.Res), "marsd has taken no data for %v", s.Timeout)
	}
	return nil
}
