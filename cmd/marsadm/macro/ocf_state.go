package macro

import (
	"fmt"
	"strings"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/wording"
)

// OCFOrder is the state that Pacemaker expects. The tree does not have it: marsd replicates also while the clone is stopped.
type OCFOrder string

// The expected states, as the agent stores them.
const (
	Stopped  OCFOrder = "stopped"
	Started  OCFOrder = "started"
	Promoted OCFOrder = "promoted"
)

// Exit codes of the action monitor in OCF 1.1.
const (
	codeRunning        = 0
	codeFailed         = 1
	codeNotRunning     = 7
	codePromoted       = 8
	codeFailedPromoted = 9
)

// OCFRole is the role that a demotion has to give up.
type OCFRole string

const (
	roleNone       OCFRole = "none"       // no member
	roleSecondary  OCFRole = "secondary"  // a demotion has nothing to do
	roleDesignated OCFRole = "designated" // the device of a volume has not appeared yet
	rolePrimary    OCFRole = "primary"    // the devices exist
	roleAbandoned  OCFRole = "abandoned"  // designated, but marsd does not run: no device, whatever its links say
)

// Promotion scores; 0 is none.
const (
	scorePrimary    = 1000
	scoreLastChoice = 1
	scoreFarBehind  = 10
)

// freshness gives the score of a replica by the time that it is behind. The steps are wide, because each change of a
// score makes Pacemaker compute the placement again.
var freshness = []struct {
	behind time.Duration
	score  int
}{{2 * time.Second, 100}, {10 * time.Second, 80}, {time.Minute, 60}, {10 * time.Minute, 40}, {time.Hour, 20}}

// reloadLimit is how long marsd may be without a heartbeat, or a primary without its device. `marsd reload` waits as long.
const reloadLimit = 150 * time.Second

// OCFState is everything that the agent acts on.
type OCFState struct {
	Code  int // of monitor
	Score int
	Role  OCFRole
	// MaxLoss is the option --max-loss of a failover to this node; empty: no limit.
	MaxLoss string
	// Fence is the node that may still run with newer data. While Pacemaker has it as a member, only a handover is allowed.
	Fence string
	// Resume: this node was the last primary, so it can be promoted again without data loss, but a split brain forbids
	// a handover.
	Resume bool
	// Sending: this node has demoted itself, no replica has all of its log yet, and one is fetching it.
	Sending bool
	Reason  string // for the code if that is a failure, else for the score

	// Live: the device is open on a node, and the primary is reachable, so the primary role moves by a live handover.
	Live bool
	// Successors are the members to which a demotion can make that handover, the best first.
	Successors []string

	// AutoFailover: marsd fails over automatically, so the agent refuses to start or to promote the resource.
	AutoFailover bool
}

// String returns one line KEY=VALUE for each field. Live and Successors have lines only with Live, and AutoFailover
// only if it is set.
func (s OCFState) String() string {
	digit := map[bool]string{false: "0", true: "1"}
	text := fmt.Sprintf("code=%d\nscore=%d\nrole=%s\nmax_loss=%s\nfence=%s\nresume=%s\nsending=%s\nreason=%s\n",
		s.Code, s.Score, s.Role, s.MaxLoss, s.Fence, digit[s.Resume], digit[s.Sending], s.Reason)
	if s.Live {
		text += fmt.Sprintf("live=1\nsuccessors=%s\n", strings.Join(s.Successors, " "))
	}
	if s.AutoFailover {
		text += "auto_failover=1\n"
	}
	return text
}

// DecideOCF returns the state of a resource. maxLoss is the parameter max_loss of the agent: a duration, seconds, or
// empty.
func DecideOCF(f OCFFacts, order OCFOrder, maxLoss string) OCFState {
	if !f.Member {
		return OCFState{Code: codeNotRunning, Role: roleNone, Reason: "this node is no member of the resource"}
	}
	s := OCFState{Role: role(f), MaxLoss: maxLoss, AutoFailover: f.AutoFailover}
	if leftInOrder(f.Primary, maxLoss) {
		s.MaxLoss = "0"
	}
	if !f.Primary.Stopped {
		s.Fence = f.Primary.Host
	}
	stepsDown := s.Role != roleSecondary && !f.Designated // a forced demotion would demote its successor
	primaryServes := !f.Primary.Released && !f.Primary.Stopped && f.Primary.Silence == 0
	onlyDisklessClients := f.Opened && !f.OwnUsers
	if onlyDisklessClients && f.Running && !stepsDown && primaryServes {
		s.Live, s.Successors = true, f.Successors
	}
	s.Reason = failure(f, s.Role, order)
	if s.Reason != "" {
		s.Code = failureCode(s.Role, order)
		return s
	}
	s.Code = code(f, s.Role, order)
	demoted := s.Role == roleSecondary && f.Primary.Released && f.Primary.Local
	s.Resume = demoted && f.SplitBrain
	s.Sending = demoted && f.Fetching && !f.Replicated
	if s.Role == roleSecondary {
		s.Score, s.Reason = replicaScore(f, maxLoss)
	} else {
		s.Score, s.Reason = primaryScore(f, order)
	}
	return s
}

// leftInOrder reports whether the primary has demoted itself, or its marsd was stopped, for example for a restart. That
// is no failure: it still has its writes, and none may be lost. For a stopped marsd, max_loss can allow a loss.
func leftInOrder(p OCFPrimary, maxLoss string) bool {
	return p.Released || (p.Stopped && maxLoss == "")
}

func role(f OCFFacts) OCFRole {
	switch {
	case f.Running && f.Designated && f.Absent != "":
		return roleDesignated
	case f.Running && f.Device, f.BlockDevice && f.InUse: // a block device outlives marsd
		return rolePrimary
	case f.Running && f.Designated:
		return roleDesignated
	case f.Designated:
		return roleAbandoned
	}
	return roleSecondary
}

// failure returns why the resource has failed on this node; empty if it has not.
func failure(f OCFFacts, r OCFRole, order OCFOrder) string {
	switch {
	case !f.Running:
		return "marsd does not run"
	case f.Silence > reloadLimit:
		return "marsd does not answer"
	case r != roleSecondary && f.LogsDown:
		return "the primary cannot write its log"
	case r == roleDesignated && f.Unusable != "":
		return "the primary has no device: " + f.Unusable
	case r == roleDesignated && order == Promoted && f.Waiting > reloadLimit && f.Absent != "":
		return "the primary has no device " + f.Absent
	case r == roleDesignated && order == Promoted && f.Waiting > reloadLimit:
		return "the primary has no device"
	}
	return ""
}

func failureCode(r OCFRole, order OCFOrder) int {
	switch {
	case r != roleSecondary:
		return codeFailedPromoted
	case order == Stopped:
		return codeNotRunning
	}
	return codeFailed
}

// code counts a designated node without a device as promoted only if Pacemaker has seen it so, as during a reload.
// Otherwise Pacemaker would start the users of the device too early.
//
// A node that became primary by a live handover is reported as unpromoted until its score makes Pacemaker promote it.
// Pacemaker would repair an unexpected promotion with a demotion and a stop.
func code(f OCFFacts, r OCFRole, order OCFOrder) int {
	switch {
	case f.Opened && f.Designated && order == Started:
		return codeRunning
	case r == rolePrimary, r == roleDesignated && order == Promoted:
		return codePromoted
	case order == Stopped:
		return codeNotRunning
	}
	return codeRunning
}

func primaryScore(f OCFFacts, order OCFOrder) (int, string) {
	switch {
	case !f.Designated && !f.Primary.Released:
		return 0, "another node is designated"
	case f.DiskDown: // it serves until a replica can be promoted
		return scoreLastChoice, "the disk fails"
	case order != Promoted && f.Alone && !f.InUse: // a fenced node that returns must not displace its successor
		return scoreLastChoice, "no contact with other members, which may have taken over"
	}
	return scorePrimary, "primary"
}

func replicaScore(f OCFFacts, maxLoss string) (int, string) {
	p := f.Primary
	lacks := "lacks " + wording.HumanNumber(float64(f.Lacks)) + " written on " + f.Primary.Host
	limit, err := input.SpanIn(maxLoss, time.Second)
	atRisk := f.Lacks > 0 && !f.Replicated // a failover fetches what other replicas have
	exceedsLimit := maxLoss != "" && (limit == 0 || f.Loss < 0 || f.Loss > limit)
	switch {
	case f.Unusable != "":
		return 0, f.Unusable
	case maxLoss != "" && err != nil:
		return 0, fmt.Sprintf("max_loss: %v", err)
	case atRisk && leftInOrder(p, maxLoss) && (p.Stopped || p.Silence > 0):
		return 0, lacks + ", which has left in order: start marsd there, or accept the loss with marsadm failover"
	case atRisk && !p.Released && exceedsLimit:
		return 0, lacks + ", more than max_loss allows"
	case f.Impaired != "":
		return scoreLastChoice, f.Impaired
	case f.Alone:
		return scoreLastChoice, "no contact with other members"
	case f.Minor.Score > 0:
		return f.Minor.Score, f.Minor.Reason
	case f.Loss < 0:
		return scoreFarBehind, lacks
	}
	behind, reason := f.Loss, "up to date"
	if f.Lacks > 0 {
		reason = lacks
	}
	if p.Silence > 0 && !p.Stopped { // it may have written all the time
		behind, reason = behind+p.Silence, "no contact with "+p.Host
	}
	for _, step := range freshness {
		if behind <= step.behind {
			return step.score, reason
		}
	}
	return scoreFarBehind, reason
}
