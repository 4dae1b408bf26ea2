package gateway

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// The limits of the lists in a report, as JSON. The leader rejects a report that is too large, and the gateway could
// then confirm no hold.
const (
	maxMemberBytes      = 768 << 10
	maxTransactionBytes = 128 << 10
)

// describeHandOff adds the group members and the open transactions of some connections to a report.
func describeHandOff(report *clientswitch.Report, sessions []*session, now time.Time) {
	var members [][]clientswitch.Member
	var transactions [][]clientswitch.Transaction
	for _, s := range sessions {
		s.mu.Lock()
		joined := s.groups.Members(s.usage.ClientID(), now)
		open := s.transactions.Open()
		s.mu.Unlock()

		members = append(members, slices.DeleteFunc(joined, func(m clientswitch.Member) bool {
			return m.Protocol != clientswitch.ProtocolClassic && m.Protocol != clientswitch.ProtocolConsumer
		}))
		transactions = append(transactions, open)
	}

	report.Members, report.MembersOmitted = smallestFirst(members, maxMemberBytes, func(m clientswitch.Member) int {
		return len(m.Group) + len(m.ID) + len(m.ClientID)
	})
	report.Members = mergeMembers(report.Members)

	// The leader finds an omitted transaction on the cluster, if the transaction has a mirrored partition.
	report.Transactions, _ = smallestFirst(transactions, maxTransactionBytes, func(t clientswitch.Transaction) int {
		return len(t.TransactionalID)
	})
	slices.SortFunc(report.Transactions, func(a, b clientswitch.Transaction) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Epoch, b.Epoch))
	})
}

// smallestFirst joins the lists of all connections until their JSON has reached a limit. An ordinary connection has one
// short entry, so the connections with many or long entries are omitted first.
func smallestFirst[T any](lists [][]T, limit int, textBytes func(T) int) (all []T, omitted bool) {
	lists = slices.DeleteFunc(lists, func(list []T) bool { return len(list) == 0 })
	slices.SortFunc(lists, func(a, b []T) int {
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(textBytes(a[0]), textBytes(b[0])))
	})
	for _, list := range lists {
		for _, entry := range list {
			encoded, err := json.Marshal(entry)
			limit -= len(encoded) + len(",")
			if err != nil || limit < 0 {
				return all, true
			}
			all = append(all, entry)
		}
	}
	return all, false
}
