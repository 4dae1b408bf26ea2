package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// AbortTransactions aborts the open transactions of some producer IDs, and returns their transactional IDs, also with an
// error. The coordinators write the markers shortly afterwards.
//
// It fences each producer with InitProducerId, as a new instance of that producer would. An abort marker alone is not
// safe: the coordinator would not know of it, and would still acknowledge a commit of the aborted records.
func (c *Client) AbortTransactions(ctx context.Context, producerIDs []int64) (aborted []string, err error) {
	if len(producerIDs) == 0 { // an empty filter would list all transactions
		return nil, nil
	}
	unlisted := map[int64]bool{}
	for _, id := range producerIDs {
		unlisted[id] = true
	}

	var mu sync.Mutex
	_, err = c.askCoordinators(ctx, transactionCoordinators(), func(broker int32, conn *wire.Conn) error {
		req := kmsg.NewPtrListTransactionsRequest()
		req.ProducerIDFilters = producerIDs
		transactions, err := listTransactions(ctx, conn, req)
		if err != nil {
			return fmt.Errorf("%s, broker %d: list transactions: %w", c.wire.Label(), broker, err)
		}

		mu.Lock()
		defer mu.Unlock()
		for _, listed := range transactions {
			if unlisted[listed.ProducerID] && listed.TransactionState == stateOngoing {
				failed := c.fence(ctx, conn, listed.TransactionalID)
				if failed == nil {
					aborted = append(aborted, listed.TransactionalID)
				}
				err = cmp.Or(err, failed)
			}
			delete(unlisted, listed.ProducerID)
		}
		return err
	})
	for _, id := range producerIDs {
		if err == nil && unlisted[id] {
			err = fmt.Errorf("%s: no coordinator lists producer ID %d; either the mirror lacks the ACL Write on its "+
				"transactional ID, or the transaction is hanging", c.wire.Label(), id)
		}
	}
	return aborted, err
}

// fenceTimeoutMillis is the transaction timeout of a fence. A coordinator also uses it for the write to its own log
// (KAFKA-16047).
const fenceTimeoutMillis = 5000

func (c *Client) fence(ctx context.Context, coordinator caller, transactionalID string) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &transactionalID
	req.TransactionTimeoutMillis = fenceTimeoutMillis
	resp, err := call[*kmsg.InitProducerIDResponse](ctx, coordinator, req)
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	if err == nil || errors.Is(err, kerr.ConcurrentTransactions) { // the response while the abort is in progress
		return nil
	}
	return fmt.Errorf("fence %s: %w", transactionalID, c.wire.Denied(cluster.TransactionACL("Write", transactionalID), err))
}
