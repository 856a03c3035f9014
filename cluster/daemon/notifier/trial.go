package notifier

import (
	"context"
	"time"

	"mars/internal/format/schema"
)

// answerLife is how long the answers to a test stay if the command does not fetch them. They can quote a program.
const answerLife = time.Minute

// answerTest begins the attempts that marsadm notify-test has asked for.
func (n *Notifier) answerTest(ctx context.Context) {
	request := schema.NotifyRequest.Of(n.Node)
	token, asked := request.Lookup(n.Tree)
	if !asked || token == n.testToken {
		return
	}
	n.testToken = token
	n.testedAt = time.Now()
	n.report(n.Tree.Unlink(request.Path))
	m := testMessage(schema.UUID.Get(n.Tree), n.Node, n.Now())
	for _, o := range n.outboxes {
		test := schema.NotifyResult{Token: token, Of: len(n.outboxes), Name: o.to.String()}
		go n.attempt(ctx, n.webClient(), result{outbox: o, message: m, test: test})
	}
}

// finishTest begins or ends the warning about the destination before it answers.
func (n *Notifier) finishTest(r result) {
	answer := r.test
	answer.Output = r.output
	if r.err != nil {
		answer.Error = r.err.Error()
		r.outbox.setError(answer.Error)
	} else {
		r.outbox.succeeded()
	}
	n.store()
	n.report(n.Tree.Set(schema.NotifyAnswer.Of(n.Node, r.outbox.to.ID).To(answer)))
}

// expireAnswers also removes the answers of an earlier marsd.
func (n *Notifier) expireAnswers() {
	if time.Since(n.testedAt) < answerLife {
		return
	}
	for _, e := range schema.NotifyAnswer.Row.In(n.Tree.List(schema.LocalDir.Of(n.Node).Path)) {
		n.report(n.Tree.Unlink(e.Path))
	}
}
