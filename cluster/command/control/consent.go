package control

import (
	"cmp"
	"fmt"
	"strings"

	"mars/cluster/model/refusal"
)

// Hazard is what an operation would do beyond its purpose: destroy data, make it unreachable, or give a result that is
// known to be stale.
type Hazard struct {
	// Effects has a sentence for each loss. Without any, the operation needs no consent.
	Effects []string
	// Question is what a person answers with yes.
	Question string
	// Remedy tells how to avoid the effects; "" if there is no way.
	Remedy string
	// Code is that of the refusal. The default is refusal.WouldLoseData, and only that counts as a loss in the result.
	Code refusal.Code
}

// Consents reports whether the caller has accepted all hazards in advance.
func (s *Session) Consents() bool { return s.Yes || s.Force }

// Consenting returns a copy of the session that accepts all hazards. It is for a step whose effects the operation has
// checked itself.
func (s *Session) Consenting() *Session {
	sub := *s
	sub.Yes = true
	return &sub
}

// RequireConsent names the effects of a hazard, and refuses unless the caller has consented, or a person answers with
// yes. An operation calls it before it changes anything. A dry run predicts the refusal, but asks no question.
func (s *Session) RequireConsent(h Hazard) error {
	if len(h.Effects) == 0 {
		return nil
	}
	code := cmp.Or(h.Code, refusal.WouldLoseData)
	isLoss := code == refusal.WouldLoseData
	if !s.Consents() && s.Prompt == nil {
		if isLoss {
			s.notifyEach(AvoidedLoss, h.Effects)
		}
		return code.New(withRemedy(h.Remedy, consentHint), "%s", strings.Join(h.Effects, "; "))
	}
	if isLoss {
		s.notifyEach(Loss, h.Effects)
	} else {
		s.notifyEach(Warning, h.Effects)
	}
	if s.Consents() || s.DryRun || s.Prompt(h.Question) {
		return nil
	}
	return code.New(withRemedy(h.Remedy, "to go on anyway, answer yes"), "the command was not confirmed")
}

// ReportIncomplete returns the error of an operation that has done its work, but whose result is stale or incomplete.
// If the caller has consented, it only warns.
func (s *Session) ReportIncomplete(remedy, format string, args ...any) error {
	if s.Consents() {
		s.Warn(format, args...)
		return nil
	}
	return refusal.Incomplete.New(withRemedy(remedy, "--yes accepts such a result"), format, args...)
}

const consentHint = "to go on anyway, add --yes"

func withRemedy(remedy, consent string) string {
	if remedy == "" {
		return consent
	}
	return fmt.Sprintf("%s; %s", remedy, consent)
}

func (s *Session) notifyEach(kind Kind, texts []string) {
	for _, text := range texts {
		s.Observer.Notify(s, kind, text)
	}
}

// Effect returns the Effects of a hazard that has only one.
func Effect(format string, args ...any) []string { return []string{fmt.Sprintf(format, args...)} }
