package groups

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// stateOngoing is the state of a transaction that its producer can still continue.
const stateOngoing = "Ongoing"

// Transaction is a transaction whose coordinator has not written all markers yet.
type Transaction struct {
	TransactionalID string
	ProducerID      int64
	Epoch           int16
	// Ongoing is false after the decision to commit or abort. Epoch can then be that of the next transaction (KIP-890).
	Ongoing bool
	// Partitions lists the partitions that will get a marker, even if the transaction has no record in them.
	Partitions []route.Partition
}

// OpenTransactions returns the open transactions of all coordinators (KIP-664), in no particular order. If the list may be
// incomplete, it returns an error together with the transactions that it has found.
//
// Brokers silently omit two kinds of transaction: those for which CheckTransactionAccess returns an error, and those whose
// start is not replicated in __transaction_state yet.
func (c *Client) OpenTransactions(ctx context.Context) (all []Transaction, err error) {
	var mu sync.Mutex
	_, err = c.askCoordinators(ctx, transactionCoordinators(), func(broker int32, conn *wire.Conn) error {
		open, err := openTransactionsOn(ctx, conn)
		if retriable(err) {
			return fmt.Errorf("%s, broker %d: list the open transactions: %w", c.wire.Label(), broker, err)
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, open...)
		return nil
	})
	return all, err
}

func openTransactionsOn(ctx context.Context, conn *wire.Conn) ([]Transaction, error) {
	list := kmsg.NewPtrListTransactionsRequest()
	list.StateFilters = []string{stateOngoing, "PrepareCommit", "PrepareAbort", "PrepareEpochFence"}
	listed, err := listTransactions(ctx, conn, list)
	if err != nil || len(listed) == 0 {
		return nil, err
	}

	describe := kmsg.NewPtrDescribeTransactionsRequest()
	for _, entry := range listed {
		describe.TransactionalIDs = append(describe.TransactionalIDs, entry.TransactionalID)
	}
	resp, err := call[*kmsg.DescribeTransactionsResponse](ctx, conn, describe)
	if err != nil {
		return nil, err
	}

	var open []Transaction
	for i := range resp.TransactionStates {
		described := &resp.TransactionStates[i]
		err := kerr.ErrorForCode(described.ErrorCode)
		if errors.Is(err, kerr.NotCoordinator) { // another broker lists it, or askCoordinators notices the move
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("transactional ID %.255s: %w", described.TransactionalID, err)
		}
		if len(described.Topics) > 0 { // otherwise the transaction has ended since it was listed
			open = append(open, newTransaction(described))
		}
	}
	return open, nil
}

func newTransaction(described *kmsg.DescribeTransactionsResponseTransactionState) Transaction {
	txn := Transaction{
		TransactionalID: described.TransactionalID,
		ProducerID:      described.ProducerID,
		Epoch:           described.ProducerEpoch,
		Ongoing:         described.State == stateOngoing,
	}
	for _, topic := range described.Topics {
		for _, n := range topic.Partitions {
			txn.Partitions = append(txn.Partitions, route.Partition{Topic: topic.Topic, Partition: n})
		}
	}
	return txn
}

func listTransactions(
	ctx context.Context, coordinator caller, req *kmsg.ListTransactionsRequest,
) ([]kmsg.ListTransactionsResponseTransactionState, error) {
	resp, err := call[*kmsg.ListTransactionsResponse](ctx, coordinator, req)
	if err != nil {
		return nil, err
	}
	return resp.TransactionStates, kerr.ErrorForCode(resp.ErrorCode)
}

// CheckTransactionAccess returns an error if the principal may not describe one of the transactional IDs, or if the
// broker is older than Kafka 3.0. Any broker can respond and the IDs need not exist, because brokers check ACLs first.
func (c *Client) CheckTransactionAccess(ctx context.Context, transactionalIDs []string) error {
	if len(transactionalIDs) == 0 {
		return nil
	}
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = transactionalIDs
	resp, err := call[*kmsg.DescribeTransactionsResponse](ctx, anyBroker{c.wire}, req)
	if err != nil {
		return err
	}

	for i := range resp.TransactionStates {
		described := &resp.TransactionStates[i]
		if described.ErrorCode == kerr.TransactionalIDAuthorizationFailed.Code {
			needed := cluster.TransactionACL("Describe", fmt.Sprintf("%.255s", described.TransactionalID))
			return c.wire.Denied(needed, kerr.TransactionalIDAuthorizationFailed)
		}
	}
	return nil
}
