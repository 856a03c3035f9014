package schema

import "strings"

// Jobs: work that a command leaves to the marsd of its node. The links are not replicated, so no peer can request one.
var (
	JobAsk = ofHostKeys("local-H/job-R.TOKEN", jobRequest, by("mark, bisect, rewind, clone, verify, backup, archive"), Request,
		"run a job for R while the link is touched every 10 seconds. marsd refuses unknown kinds and arguments")
	JobReply = ofHostKeys("local-H/jobstate-R.TOKEN", jobAnswer, marsd, 0,
		"the answer. It stays as long as the request")
)

// The types of these rows.
var (
	jobRequest = record(Format{Syntax: "KIND,JSON", tolerant: true}, parseJobRequest)
	jobAnswer  = record(Format{Syntax: "`wait,PROGRESS`, `done,JSON` or `failed,CODE,WHY`", tolerant: true}, parseJobAnswer)
)

// JobRequest asks marsd for a job.
type JobRequest struct {
	Kind string
	Args string // a JSON object
}

func (r JobRequest) String() string { return r.Kind + "," + r.Args }

func parseJobRequest(v string) (JobRequest, error) {
	kind, args, _ := strings.Cut(v, ",")
	return JobRequest{kind, args}, nil
}

// JobState tells how far a job is.
type JobState string

// The states.
const (
	JobWaits  JobState = "wait"
	JobDone   JobState = "done"
	JobFailed JobState = "failed"
)

// JobAnswer is the answer of marsd to a JobRequest.
type JobAnswer struct {
	State JobState
	Code  string // of a failure
	Text  string // the progress, the result in JSON, or the cause of the failure
}

// Final reports whether the job has ended.
func (a JobAnswer) Final() bool { return a.State != "" && a.State != JobWaits }

func (a JobAnswer) String() string {
	if a.State == JobFailed {
		return string(a.State) + "," + a.Code + "," + oneLine(a.Text)
	}
	return string(a.State) + "," + oneLine(a.Text)
}

func parseJobAnswer(v string) (JobAnswer, error) {
	state, rest, _ := strings.Cut(v, ",")
	a := JobAnswer{State: JobState(state), Text: rest}
	if a.State == JobFailed {
		a.Code, a.Text, _ = strings.Cut(rest, ",")
	}
	return a, nil
}
