package gateways

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// The limits of what the leader keeps in memory.
const (
	maxUnregistered = 100      // contacts of instances that have left, were rejected, or wait for their registration
	maxListBytes    = 16 << 20 // the clients of all instances as JSON, and separately their members and transactions
	maxSummaryBytes = 16 << 10 // a survey without its clients
	maxTextBytes    = 300      // an error or a cluster ID
	maxObserved     = 10 * 365 * 24 * time.Hour
)

// contact is the latest report of an instance, with its latest survey. It has hashes in place of the secrets, and
// is not changed after it was published.
type contact struct {
	clientswitch.Report

	actor          string // the name of the token
	at, surveyedAt time.Time
	first          time.Time // of the first report to this leader
	sharedID       bool      // see Registration.SharedID
	proven         bool      // a seal shows that a leader has sent the version Applied

	clientBytes, holdBytes int
}

// newContact is the only way in which a report enters the registry.
func newContact(actor string, report *clientswitch.Report) (*contact, error) {
	if err := report.Validate(); err != nil {
		return nil, err
	}
	now := time.Now()
	c := &contact{Report: *report, actor: actor, at: now, surveyedAt: now, first: now}
	c.Instance = clientswitch.SecretHash(report.Instance)
	c.StateSecret = clientswitch.SecretHash(report.StateSecret)
	c.StateError = clipText(report.StateError)
	c.Restore = nil
	if len(c.Members)+len(c.Transactions) > 0 {
		c.holdBytes = encodedSize(c.Members) + encodedSize(c.Transactions)
	}

	if report.Survey != nil {
		survey := *report.Survey
		survey.ObservedSeconds = min(max(survey.ObservedSeconds, 0), maxObserved.Seconds())
		for _, text := range []*string{&survey.Active.Error, &survey.Active.ClusterID, &survey.Standby.Error, &survey.Standby.ClusterID} {
			*text = clipText(*text)
		}
		survey.Clients = nil
		if encodedSize(&survey) > maxSummaryBytes {
			return nil, fmt.Errorf("%w: a gateway report without its clients must have at most %d bytes",
				route.ErrInvalid, maxSummaryBytes)
		}
		survey.Clients = report.Survey.Clients
		c.Survey = &survey
		if len(survey.Clients) > 0 {
			c.clientBytes = encodedSize(survey.Clients)
		}
	}
	return c, nil
}

func clipText(text string) string {
	return strings.Clone(text[:min(len(text), maxTextBytes)])
}

func encodedSize(value any) int {
	text, err := json.Marshal(value)
	if err != nil {
		return maxListBytes
	}
	return len(text)
}

// identity stays the same when a gateway restarts. Any process can claim an ID, but state is the hash of a secret.
type identity struct{ id, state string }

func (c *contact) identity() identity { return identity{c.ID, c.StateSecret} }

// mayBeRestartOf reports whether c could be the gateway of other after a restart.
func (c *contact) mayBeRestartOf(other *contact) bool {
	return c.ID == other.ID && (other.StateSecret == "" || other.StateSecret == c.StateSecret)
}

// contacts holds the contact of each instance, by the hash of Report.Instance.
type contacts map[string]*contact

// add stores a contact unless a later report has arrived first, and then applies the limits.
func (all contacts) add(next contact, registered map[string]Registration) error {
	last := cmp.Or(all[next.Instance], &next)
	stored, found := registered[next.Instance]
	if last.identity() != next.identity() || found && stored.identity() != next.identity() {
		return fmt.Errorf("%w: the id and the state_secret of an instance must not change", route.ErrInvalid)
	}
	if next.Number < last.Number {
		return nil
	}

	next.first = last.first
	next.sharedID = last.sharedID
	if next.Survey == nil {
		next.Survey = last.Survey
		next.clientBytes = last.clientBytes
		next.surveyedAt = last.surveyedAt
	} else {
		all.inheritClients(&next)
	}
	all[next.Instance] = &next
	all.markSharedID(&next)
	all.limitUnregistered(registered)
	all.limitLists(registered)
	return nil
}

// inheritClients gives a new survey the latest clients of its gateway if that has restarted while the active cluster is
// down. The new instance cannot learn them, because it lists only what a broker has allowed.
func (all contacts) inheritClients(next *contact) {
	survey := *next.Survey
	down := survey.Active.Error != "" || survey.Outage
	if !down || len(survey.Clients) > 0 {
		return
	}

	var latest time.Time
	for _, earlier := range all {
		listed := earlier.clientBytes > 0 && earlier.Survey.Generation == survey.Generation
		if listed && next.mayBeRestartOf(earlier) && earlier.surveyedAt.After(latest) {
			latest = earlier.surveyedAt
			survey.Clients = earlier.Survey.Clients
			next.clientBytes = earlier.clientBytes
		}
	}
	next.Survey = &survey
}

// markSharedID marks the instances that have run at the same time as another instance with their ID. The other instance
// must not be mistaken for a restart.
func (all contacts) markSharedID(next *contact) {
	for instance, other := range all {
		// The margin allows for a late report of an instance that has ended.
		if other == next || other.ID != next.ID || min(next.at.Sub(other.first), other.at.Sub(next.first)) < clientswitch.PollTimeout {
			continue
		}
		next.sharedID = next.sharedID || other.mayBeRestartOf(next)
		if !other.sharedID && next.mayBeRestartOf(other) {
			marked := *other
			marked.sharedID = true
			all[instance] = &marked
		}
	}
}

// limitUnregistered drops the oldest contacts without a registration. Those that prove a lost state are dropped last.
func (all contacts) limitUnregistered(registered map[string]Registration) {
	var unproven, proven []*contact
	for instance, c := range all {
		switch {
		case registered[instance].ID != "":
		case time.Since(c.at) > clientswitch.ClientMemory:
			delete(all, instance)
		case c.proven:
			proven = append(proven, c)
		default:
			unproven = append(unproven, c)
		}
	}
	if excess := len(unproven) + len(proven) - maxUnregistered; excess > 0 {
		slices.SortFunc(unproven, func(a, b *contact) int { return a.at.Compare(b.at) })
		for _, c := range slices.Concat(unproven, proven)[:excess] {
			delete(all, c.Instance)
		}
	}
}

func (all contacts) limitLists(registered map[string]Registration) {
	// With one limit for both, long lists of clients would displace the confirmation of a hold.
	all.dropExcess(registered, func(c *contact) int { return c.clientBytes }, withoutClients)
	all.dropExcess(registered, func(c *contact) int { return c.holdBytes }, withoutHold)
}

// dropExcess drops the lists of one kind that exceed maxListBytes. The oldest registrations keep theirs, so that new
// instances cannot displace the lists of running gateways.
func (all contacts) dropExcess(registered map[string]Registration, size func(*contact) int, without func(contact) *contact) {
	total := 0
	for _, c := range all {
		total += size(c)
	}
	if total <= maxListBytes {
		return
	}

	now := time.Now()
	left := maxListBytes
	for _, c := range slices.SortedFunc(maps.Values(all), func(a, b *contact) int {
		return cmp.Or(registered[a.Instance].Since, now).Compare(cmp.Or(registered[b.Instance].Since, now))
	}) {
		if size(c) <= left {
			left -= size(c)
		} else {
			all[c.Instance] = without(*c)
		}
	}
}

// withoutClients keeps the rest of the survey. Kafka clients can fill the lists, and must not make a gateway unresponsive.
func withoutClients(c contact) *contact {
	survey := *c.Survey
	survey.Clients = nil
	survey.Dropped = true
	c.Survey = &survey
	c.clientBytes = 0
	return &c
}

// withoutHold also withdraws the confirmation, because a switch would otherwise miss open transactions.
func withoutHold(c contact) *contact {
	c.Confirmed = false
	c.Members = nil
	c.Transactions = nil
	c.holdBytes = 0
	return &c
}
