package status

import (
	"errors"
	"slices"
	"strings"
)

// Risk is a consequence of a cutover that an operator can accept, with --accept. The names are an interface.
type Risk string

// The risks. Risks describes them.
const (
	RiskSourceReachable     Risk = "source_reachable"
	RiskRecordsLost         Risk = "records_lost"
	RiskRecordsDiffer       Risk = "records_differ"
	RiskOffsetsDiffer       Risk = "offsets_differ"
	RiskSettingsDiffer      Risk = "settings_differ"
	RiskGroupSkipsRecords   Risk = "group_skips_records"
	RiskGroupRepeatsRecords Risk = "group_repeats_records"
	RiskClientsLockedOut    Risk = "clients_locked_out"
	RiskAccessNotRevoked    Risk = "access_not_revoked"
	RiskClientsLeftBehind   Risk = "clients_left_behind"
	RiskPartialMove         Risk = "partial_move"
	RiskNotChecked          Risk = "not_checked"
	RiskStrandedRecords     Risk = "stranded_records"
	RiskRecordsDeleted      Risk = "records_deleted"
	RiskTopicRebuilt        Risk = "topic_rebuilt"
	RiskOpenTransaction     Risk = "open_transaction"
)

// RiskInfo describes a risk.
type RiskInfo struct {
	Risk        Risk   `json:"risk"`
	Consequence string `json:"consequence"` // whole sentences
	// Destroys is true if accepting the risk can destroy data. Such a risk covers only one reason, so that nobody accepts
	// it because of something else.
	Destroys bool `json:"destroys"`
}

// Risks returns all risks. Those that destroy data are last.
func Risks() []RiskInfo {
	return []RiskInfo{
		{RiskSourceReachable, "The old cluster still responds, so applications may keep writing to it.", false},
		{RiskRecordsLost, "The cluster that the clients will use lacks some records.", false},
		{RiskRecordsDiffer, "Consumers may read duplicates or outdated values, or may fail to decode records.", false},
		{RiskOffsetsDiffer, "Offsets that applications keep outside Kafka refer to other records.", false},
		{RiskSettingsDiffer, "Topics get fewer replicas, or other partition counts or configs.", false},
		{RiskGroupSkipsRecords, "Consumer groups may skip records.", false},
		{RiskGroupRepeatsRecords, "Consumer groups read some records again.", false},
		{RiskClientsLockedOut, "Clients may be unable to connect, read or write.", false},
		{RiskAccessNotRevoked, "Principals get access back that was revoked on the active cluster.", false},
		{RiskClientsLeftBehind, "Some clients stay on the old cluster, with what they write. Silent gateways are removed.", false},
		{RiskPartialMove, "Some topics or consumer groups do not move. Such a group has no offsets on the new cluster.", false},
		{RiskNotChecked, "The command does not wait for a check, so another risk may go unnoticed.", false},
		{RiskStrandedRecords, "Records that were never mirrored are given up. A rebuild deletes them.", true},
		{RiskRecordsDeleted, "A rebuild deletes other records that have no copy.", true},
		{RiskTopicRebuilt, "Topics are deleted on the standby, and are copied again.", true},
		{RiskOpenTransaction, "The records of open transactions are given up. A client switch aborts those transactions.", true},
	}
}

// Consequence describes a risk in whole sentences. It is empty for an unknown risk.
func (r Risk) Consequence() string {
	for _, known := range Risks() {
		if known.Risk == r {
			return known.Consequence
		}
	}
	return ""
}

// Validate returns an error unless r is one of Risks. If r is the code of a reason, the error names its risk.
func (r Risk) Validate() error {
	if r.Consequence() != "" {
		return nil
	}
	if covering := Code(r).Risk(); covering != "" {
		return errors.New("is not a risk; use " + string(covering))
	}

	var names []string
	for _, known := range Risks() {
		names = append(names, string(known.Risk))
	}
	return errors.New("is not a risk; use one of " + strings.Join(names, ", "))
}

// Accepted is the list of risks that an operator has accepted for one cutover.
type Accepted []Risk

// RisksOf returns the risks that cover some reasons. It omits the reasons that cannot be accepted.
func RisksOf(reasons ...Code) (risks Accepted) {
	for _, reason := range reasons {
		if risk := reason.Risk(); risk != "" {
			risks = risks.With(risk)
		}
	}
	return risks
}

// Covers reports whether the risk of a reason is accepted.
func (a Accepted) Covers(reason Code) bool {
	risk := reason.Risk()
	return risk != "" && slices.Contains(a, risk)
}

// With returns the list with more risks, sorted and without duplicates.
func (a Accepted) With(more ...Risk) Accepted {
	all := slices.Concat(a, more)
	slices.Sort(all)
	return slices.Compact(all)
}

// String returns the value of --accept.
func (a Accepted) String() string {
	names := make([]string, len(a))
	for i, risk := range a {
		names[i] = string(risk)
	}
	return strings.Join(names, ",")
}
