package cutover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// A switch cannot skip an open transaction, because the acknowledged records of other producers follow the last stable
// offset. If the operator accepts open_transaction, the switch therefore aborts the transactions that do not end in time.
// No producer has received a successful EndTxn response for those transactions.

const (
	// transactionGrace is how long a transaction can continue before it is aborted.
	transactionGrace = time.Second
	// maxFinishing limits the size of the directive. Further transactions continue when the listed ones have ended.
	maxFinishing = 2000
)

// openTransactions is what a leader remembers about the transactions of a switch.
type openTransactions struct {
	first      *logscan.Snapshot   // the source offsets when the other checks of the step "ready" first passed
	listedAt   time.Time           // when a directive first listed the transactions that may finish
	unfinished finding.Set         // the latest result of gateways.CheckTransactions
	aborted    map[string][]string // the transactional IDs, by step
}

// openTransaction returns the reason for a transaction that a switch waits for. Accepting open_transaction only allows the
// switch to abort the transaction. A running plan that has this permission therefore still waits until it has ended.
func openTransaction(try *attempt) finding.Reason {
	reason := finding.Reason{Code: status.OpenTransaction, Remedy: status.CaseAbortable}
	if try.started() && try.accepts(status.OpenTransaction) {
		return reason
	}
	return reason.In(status.CaseAbortable)
}

// transactionEnder waits for the open transactions on the source before a switch, or aborts them.
type transactionEnder struct {
	events   *events.Log
	source   *boundary.Cluster
	registry *gateways.Registry

	reader topicReader
}

// previewTransactions lists the transactions that the switch would wait for. They cannot block the start, so a request
// without other blockers does not spend the time.
func (e *transactionEnder) previewTransactions(ctx context.Context, try *attempt) error {
	if try.request.DryRun || try.blocked() || try.notes.Blocks(try.policy) {
		e.addStalled(ctx, try)
	}
	return nil
}

// recheckTransactions lists the transactions while another blocker keeps awaitReady from running. A timeout then names
// all codes that the next command needs.
func (e *transactionEnder) recheckTransactions(ctx context.Context, try *attempt) error {
	if try.started() && try.blocked() && !try.accepts(status.OpenTransaction) {
		e.addStalled(ctx, try)
	}
	return nil
}

func (e *transactionEnder) addStalled(ctx context.Context, try *attempt) {
	stalled := e.reader.stalledTransactions(ctx, try.undelayed(), transactionGrace)
	reason := openTransaction(try)
	for p := range stalled {
		if !try.started() && status.Has(try.observed.Reported(p).Conditions, status.TransactionStalled) {
			reason.Case = status.CaseAbortableStalled // Plan.Obstacles then counts the wait as a lasting one, and the dry run fails
		}
	}
	try.add(check.OpenTransactions(stalled, reason))
}

// finishTransactions runs the phase HoldTransactions.
func (e *transactionEnder) finishTransactions(ctx context.Context, try *attempt) error {
	known := &try.memory.transactions
	overdue := !known.listedAt.IsZero() && time.Since(known.listedAt) >= transactionGrace
	if overdue && try.accepts(status.OpenTransaction) { // abortHeld aborts a transaction that begins after this
		err := e.abortOpen(ctx, try)
		reportLeftOpen(try, e.registry.View())
		return err
	}

	view, err := advanceHold(ctx, e.registry, try, clientswitch.HoldTransactions, clientswitch.HoldGroups)
	if err != nil {
		try.add(known.unfinished) // a timeout must name them, even if each attempt changes the list
		return err
	}
	producers, err := e.producersInTransaction(ctx, try)
	if err != nil {
		return err
	}
	found, finishing := gateways.CheckTransactions(view, producers, openTransaction(try))
	known.unfinished = found
	try.add(found)

	// A listed producer may begin another transaction, so only a confirmed empty list proves that none is open.
	if len(finishing)+len(view.Hold.Finishing) == 0 {
		return nil
	}
	finishing = finishing[:min(len(finishing), maxFinishing)]
	if !slices.Equal(finishing, view.Hold.Finishing) {
		if err = hold(ctx, e.registry, try, clientswitch.HoldTransactions, finishing); err != nil {
			return err
		}
	}
	if known.listedAt.IsZero() {
		known.listedAt = time.Now()
	}
	return errUnconfirmed
}

// producersInTransaction returns the producers that have an open transaction in each partition of the plan's topics.
//
// DescribeProducers shows a transaction only after its first record, and ListTransactions omits hanging transactions.
// The function therefore uses both.
func (e *transactionEnder) producersInTransaction(
	ctx context.Context, try *attempt,
) (map[route.Partition][]clientswitch.Producer, error) {
	active, err := e.source.Producers(ctx, try.Names())
	if err != nil {
		return nil, err
	}

	open := map[route.Partition][]clientswitch.Producer{}
	for p, producers := range active {
		for _, producer := range producers {
			if producer.InTransaction {
				open[p] = append(open[p], clientswitch.Producer{ID: producer.ID, Epoch: producer.Epoch})
			}
		}
	}
	listed, incomplete := listTransactions(ctx, e.source, try.Names())
	try.add(incomplete)
	for _, transaction := range listed {
		producer := clientswitch.Producer{ID: transaction.ProducerID, Epoch: transaction.Epoch}
		for _, p := range transaction.Partitions {
			if transaction.Ongoing && !slices.Contains(open[p], producer) {
				open[p] = append(open[p], producer)
			}
		}
	}
	return open, nil
}

// abortStalled aborts the transactions that were already open when the switch was first ready. The mirror can then copy
// the records after them before any client is paused.
func (e *transactionEnder) abortStalled(ctx context.Context, try *attempt) error {
	producers, err := e.source.Producers(ctx, try.Names())
	if err != nil {
		return err
	}
	var ids []int64
	for p, active := range producers {
		for _, producer := range active {
			if producer.InTransaction && producer.TransactionStart < try.memory.transactions.first.Of(p).End {
				ids = append(ids, producer.ID)
			}
		}
	}
	e.abortTransactions(ctx, try, ids)
	return nil
}

// abortHeld aborts the transactions that are open although the gateways hold all requests.
func (e *transactionEnder) abortHeld(ctx context.Context, try *attempt) error {
	if !try.accepts(status.OpenTransaction) {
		return nil
	}
	return e.abortOpen(ctx, try)
}

// abortOpen aborts the transactions in the topics of the plan. It does not use the reports, with which a gateway could
// fence any producer of the cluster.
func (e *transactionEnder) abortOpen(ctx context.Context, try *attempt) error {
	producers, err := e.producersInTransaction(ctx, try)
	if err != nil {
		return err
	}
	var ids []int64
	for _, ofPartition := range producers {
		for _, producer := range ofPartition {
			ids = append(ids, producer.ID)
		}
	}
	e.abortTransactions(ctx, try, ids)
	reportAborted(try)
	return nil
}

// reportLeftOpen warns of the reported transactions that have no partition in the topics of the plan. They do not block
// the last stable offset there, but the group offsets that they commit later may not be synced.
func reportLeftOpen(try *attempt, view *gateways.View) {
	aborted := map[string]bool{}
	for _, ids := range try.memory.transactions.aborted {
		for _, id := range ids {
			aborted[id] = true
		}
	}
	_, reported := view.InHold()
	for _, open := range reported {
		if !aborted[open.TransactionalID] {
			try.found.Add(finding.Of(status.OpenTransaction).In(status.CaseAbortable),
				fmt.Sprintf("the transaction of %.255s has no mirrored partition, and was not aborted", open.TransactionalID))
		}
	}
}

// abortTransactions adds a blocker if it fails.
func (e *transactionEnder) abortTransactions(ctx context.Context, try *attempt, producerIDs []int64) {
	aborted, err := e.source.Groups.AbortTransactions(ctx, producerIDs)
	if err != nil {
		try.found.Add(finding.Of(status.OpenTransaction), "the abort has failed: "+err.Error())
	}
	if len(aborted) == 0 {
		return
	}

	byStep := try.memory.transactions.aborted
	byStep[try.Step.Name] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(byStep[try.Step.Name], aborted))))
	e.events.EmitStored(events.Event{ // the report lacks them if the step does not finish
		Type:     events.TransactionsAborted,
		Severity: events.Warning,
		Reason:   "cutover " + try.Plan.ID,
		Message: fmt.Sprintf("aborted open transactions on %s (%d in all); transactional IDs: %.1000s",
			e.source.Name, len(aborted), strings.Join(aborted, ", ")),
	})
}

// reportAborted warns of the transactions that the attempts of this step have aborted.
func reportAborted(try *attempt) {
	reason := finding.Of(status.OpenTransaction).In(status.CaseAbortable)
	for _, id := range try.memory.transactions.aborted[try.Step.Name] {
		try.found.AddSubject(reason, status.ScopeResource, fmt.Sprintf("%.255s", id), "its transaction was aborted")
	}
}
