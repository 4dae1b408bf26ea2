package cutover

import (
	"context"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// A transaction has a partition, but no record, between its AddPartitionsToTxn and Produce requests. Neither the last
// stable offset nor DescribeProducers shows such a transaction. No gateway reports it if the producer has disconnected,
// or if the gateway has not seen the response. The transaction still ends with a marker in each of its partitions. After
// the switch, those markers would shift the offsets of the new standby. A switch therefore also asks the coordinators.

// listTransactions returns the open transactions in the plan's topics, without their other partitions. If a coordinator
// fails, the list is incomplete, and the second result is a blocker. The function does not change the attempt.
func (e *transactionEnder) listTransactions(ctx context.Context, try *attempt) ([]groups.Transaction, finding.Set) {
	all, err := e.source.Groups.OpenTransactions(ctx)
	var incomplete finding.Set
	if err != nil {
		incomplete.Add(finding.Of(status.TransactionsUnknown), err.Error())
	}

	topics := try.Names()
	isUnrelated := func(p route.Partition) bool {
		_, found := slices.BinarySearch(topics, p.Topic)
		return !found
	}
	var open []groups.Transaction
	for _, transaction := range all {
		transaction.Partitions = slices.DeleteFunc(transaction.Partitions, isUnrelated)
		if len(transaction.Partitions) > 0 {
			open = append(open, transaction)
		}
	}
	return open, incomplete
}

// awaitMarkers blocks the step until the transactions have ended. It omits the partitions that a producer without a
// gateway has written during the hold, because the switch does not wait for that producer.
func awaitMarkers(try *attempt, transactions []groups.Transaction) {
	for _, transaction := range transactions {
		detail := fmt.Sprintf("transactional ID %.255s", transaction.TransactionalID)
		for _, p := range transaction.Partitions {
			if log := try.memory.held[p]; log == nil || !log.bypassed {
				try.found.AddPartition(openTransaction(try), p, detail)
			}
		}
	}
}

// checkCoordinators finds a failing coordinator before any client is paused. It also warns if ListTransactions omits the
// transactional IDs of the clients, for example because the mirror lacks the ACL Describe. It needs Report.Clients.
func (e *transactionEnder) checkCoordinators(ctx context.Context, try *attempt) error {
	_, incomplete := e.listTransactions(ctx, try)
	try.found = append(try.found, incomplete...)

	var ids []string
	for _, client := range try.data.Clients {
		ids = append(ids, client.TransactionalIDs...)
	}
	if err := e.source.Groups.CheckTransactionAccess(ctx, ids); err != nil {
		denied := finding.Of(status.TransactionsUnknown).In(status.CaseDenied)
		try.found.AddSubject(denied, status.ScopeResource, "cluster "+e.source.Name, err.Error())
	}
	return nil
}
