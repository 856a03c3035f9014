package setting

import "mars/internal/format/schema"

// Evidence names the facts that tell whether the value of a setting holds. Package status has a judge for each.
type Evidence int

// The kinds of evidence.
const (
	ByLink           Evidence = iota + 1 // marsd reads the link when it needs the value, so nothing else has to follow
	ByCopies                             // the number of healthy copies
	ByPools                              // the pools that have the copies
	ByLabels                             // the labels of the healthy copies
	ByFlush                              // the members that can confirm a FLUSH
	ByDurability                         // whether the members confirm only durable writes
	ByStandbys                           // whether a member would be promoted
	ByProofs                             // the results of scrubs
	ByChecksums                          // whether the members have the space for them
	ByRecoveryWindow                     // the recovery window that the members keep
	ByArchive                            // the recovery points in the target
	ByService                            // what the members report about mounts, units and the virtual IP
	ByDrills                             // the results of scheduled drills
)

// EvidenceOf returns the evidence of the setting that links of a kind store; 0 if there is none.
func EvidenceOf(kind *schema.Row) Evidence {
	if row, _ := find(kind); row != nil {
		return row.Evidence
	}
	return 0
}

// State tells how far a value holds in fact. Programs see these texts.
type State string

// The states. A value is pending only for a limited time, or beside a warning.
const (
	Met      State = ""
	OnItsWay State = "on its way"
	NotMet   State = "not met"
)

// Judgment is the state of a setting. The zero value means that it is satisfied.
type Judgment struct {
	State State
	Cause string
	Final bool // it cannot be satisfied without a command
}

// Pending returns the judgment of a value that will be satisfied without a command.
func Pending(cause string) Judgment { return Judgment{State: OnItsWay, Cause: cause} }

// Failing returns the judgment of a value that a fault keeps from being satisfied.
func Failing(cause string) Judgment { return Judgment{State: NotMet, Cause: cause} }

// Blocked returns the judgment of a value that needs a command.
func Blocked(cause string) Judgment { return Judgment{State: NotMet, Cause: cause, Final: true} }
