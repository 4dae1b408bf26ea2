package cutover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// A transaction has a partition, but no record, between its AddPartitionsToTxn and Produce requests, or after its broker
// has rejected or lost the record. Neither the last stable offset nor DescribeProducers shows such a transaction. No
// gateway reports it if the producer has disconnected, or if the gateway has not seen the response. The transaction still
// ends with a marker in each of its partitions, even in a topic that was recreated. On a standby, those markers would
// shift the offsets. Every procedure that makes a cluster the standby therefore also asks its coordinators.

// listTransactions returns the open transactions in some topics, without their other partitions. If the list may be
// incomplete, the second result is a blocker.
func listTransactions(ctx context.Context, cluster *boundary.Cluster, topics []string) ([]groups.Transaction, finding.Set) {
	all, err := cluster.Groups.OpenTransactions(ctx)
	var incomplete finding.Set
	if err != nil {
		incomplete.Add(finding.Of(status.TransactionsUnknown), err.Error())
	}

	topics = slices.Sorted(slices.Values(topics))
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
	slices.SortFunc(open, func(a, b groups.Transaction) int { return strings.Compare(a.TransactionalID, b.TransactionalID) })
	return open, incomplete
}

// awaitSourceTransactions waits for the transactions on the source that the last stable offsets do not show.
func (r *topicReader) awaitSourceTransactions(ctx context.Context, try *attempt, observed *observe.Observation) error {
	if observed.Replacement != nil || len(observed.Topics) == 0 { // the client is not bound to a new cluster yet
		return nil
	}
	open, found := listTransactions(ctx, r.source, observed.Names())
	withRecords := observed.OpenTransactions()
	for _, transaction := range open {
		for _, p := range transaction.Partitions {
			if _, listed := withRecords[p]; !listed {
				found.AddPartition(finding.Of(status.OpenTransaction), p, describeTransaction(transaction))
			}
		}
	}
	return awaitListed(try, found)
}

// awaitTargetTransactions waits for the transactions that applications have left open on the target, before an undo or
// a rebuild continues the copy there.
func (r *topicReader) awaitTargetTransactions(ctx context.Context, try *attempt) error {
	if try.newTarget {
		return nil
	}
	sources := map[string]string{}
	for name, topic := range try.undelayed().Topics {
		sources[topic.Target] = name
	}
	open, found := listTransactions(ctx, r.target, slices.Collect(maps.Keys(sources)))
	for _, transaction := range open {
		for _, p := range transaction.Partitions {
			p.Topic = sources[p.Topic]
			found.AddPartition(finding.Of(status.OpenTransaction), p, describeTransaction(transaction))
		}
	}
	return awaitListed(try, found)
}

// awaitListed adds the findings about transactions. When they are gone, it repeats the step once more, because the attempt
// may have read the logs just before the markers were written.
func awaitListed(try *attempt, found finding.Set) error {
	try.add(found)
	ended := try.memory.awaitsMarkers && len(found) == 0
	try.memory.awaitsMarkers = len(found) > 0
	if ended {
		return plan.ProgressError("reading the logs again, because a transaction has ended")
	}
	return nil
}

func describeTransaction(transaction groups.Transaction) string {
	return fmt.Sprintf("transactional ID %.255s", transaction.TransactionalID)
}

// awaitMarkers blocks the step until the transactions have ended. It omits the partitions that a producer without a
// gateway has written during the hold, because the switch does not wait for that producer.
func awaitMarkers(try *attempt, transactions []groups.Transaction) {
	for _, transaction := range transactions {
		for _, p := range transaction.Partitions {
			if log := try.memory.held[p]; log == nil || !log.bypassed {
				try.found.AddPartition(openTransaction(try), p, describeTransaction(transaction))
			}
		}
	}
}

// checkCoordinators finds a failing coordinator before any client is paused. It also warns if ListTransactions omits the
// transactional IDs of the clients, for example because the mirror lacks the ACL Describe. It needs Report.Clients.
func (e *transactionEnder) checkCoordinators(ctx context.Context, try *attempt) error {
	_, incomplete := listTransactions(ctx, e.source, try.Names())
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
