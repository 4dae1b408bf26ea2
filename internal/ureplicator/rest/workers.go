package rest

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/route"
)

// The rates that uReplicator assumes for a partition that has not been measured.
const (
	unmeasuredBytes    = 1000.0
	unmeasuredMessages = 1.0
)

// rateOf returns the measured rate of a partition, or uReplicator's default if there is no current measurement.
func rateOf(t *controller.Term, w controller.Load, p route.Partition) controller.Rate {
	if rate, ok := t.Workers.Rate(p); ok && w.Silent == 0 {
		return rate
	}
	return controller.Rate{Bytes: unmeasuredBytes, Messages: unmeasuredMessages}
}

// serving reports whether partitions can be assigned to a worker.
func serving(w controller.Load) bool { return w.Live && !w.Draining && !w.Spare }

func (*Controller) getInstances(w http.ResponseWriter, req request) {
	only := req.arg(0)
	all := []string{}
	draining := []string{}
	instances := map[string][]string{}
	for _, worker := range req.term.Workers.Loads() {
		if worker.Live {
			all = append(all, worker.ID)
		}
		if worker.Draining {
			draining = append(draining, worker.ID)
		}
		if !serving(worker) || only != "" && only != worker.ID {
			continue
		}
		list := make([]string, 0, len(worker.Partitions)+1)
		total := 0.0
		for _, p := range worker.Partitions {
			rate := rateOf(req.term, worker, p)
			total += rate.Bytes
			list = append(list, fmt.Sprintf("%s.%d:%.0f", p.Topic, p.Partition, rate.Bytes))
		}
		instances[worker.ID] = append(list, fmt.Sprintf("TOTALWORKLOAD.%d:%.0f", len(worker.Partitions), total))
	}
	writeJSON(w, map[string]any{"instances": instances, "blacklisted": draining, "allInstances": all})
}

func (c *Controller) postInstance(w http.ResponseWriter, req request) {
	worker := req.arg(0)
	if worker == "" {
		switch _, err := req.term.Rebalancer.Rebalance(req.Context()); {
		case errors.Is(err, route.ErrNotLeader):
			noLeader(w)
			return
		case err != nil:
			c.log.Warn("requested rebalance failed", "error", err)
			writeText(w, http.StatusOK, "Skipped rebalancing cluster\n")
			return
		}
		writeText(w, http.StatusOK, "Cluster is rebalanced\n")
		return
	}
	if err := req.term.Workers.Drain(req.Context(), worker, false); err != nil {
		writeFailure(w, err, "Failed to whitelist instance %s, with exception: %s", worker, c.workerError(worker, err))
		return
	}
	writeText(w, http.StatusOK, "Instance %s is whitelisted", worker)
}

func (c *Controller) deleteInstance(w http.ResponseWriter, req request) {
	worker := req.arg(0)
	if worker == "" {
		writeText(w, http.StatusOK, "Instance name is required to blacklist")
		return
	}
	if err := req.term.Workers.Drain(req.Context(), worker, true); err != nil {
		writeFailure(w, err, "Failed to blacklist instance %s, with exception: %s", worker, c.workerError(worker, err))
		return
	}
	writeText(w, http.StatusOK, "Instance %s is blacklisted", worker)
}

func (c *Controller) workerError(worker string, err error) string {
	if errors.Is(err, route.ErrNotFound) {
		return fmt.Sprintf("cluster %s instance %s is not setup yet", c.cfg.Cluster, worker)
	}
	return err.Error()
}

// noOption responds to an unknown option of /admin.
func noOption(w http.ResponseWriter) { writeJSON(w, map[string]any{"opt": "No valid input!"}) }

func (c *Controller) getAdmin(w http.ResponseWriter, req request) {
	switch strings.ToLower(req.arg(0)) {
	case "autobalancing_status":
		writeJSON(w, map[string]any{"auto_balancing": req.term.Rebalancer.Balancing()})
	case "workloadinfo":
		writeJSON(w, c.workload(req.term))
	default:
		noOption(w)
	}
}

func (*Controller) postAdmin(w http.ResponseWriter, req request) {
	opt := strings.ToLower(req.arg(0))
	on := opt == "enable_autobalancing"
	if !on && opt != "disable_autobalancing" {
		noOption(w)
		return
	}
	switch err := req.term.Rebalancer.SetBalancing(req.Context(), on); {
	case errors.Is(err, route.ErrNotLeader):
		noLeader(w)
		return
	case err != nil:
		writeException(w, req, err)
		return
	}
	writeJSON(w, map[string]any{"opt": opt, "auto_balancing": req.term.Rebalancer.Balancing()})
}

// load is the total throughput of a set of partitions.
type load struct {
	bytes, messages float64
	partitions      int
}

func (l *load) add(r controller.Rate) {
	l.bytes += r.Bytes
	l.messages += r.Messages
	l.partitions++
}

// body returns the load in the format of GET /admin/workloadinfo.
func (l *load) body() map[string]any {
	perBytes := unmeasuredBytes
	perMessages := unmeasuredMessages
	if l.partitions > 0 {
		perBytes = l.bytes / float64(l.partitions)
		perMessages = l.messages / float64(l.partitions)
	}
	return map[string]any{
		"bytesPerSecond":             l.bytes,
		"bytesPerSecondPerPartition": perBytes,
		"msgsPerSecond":              l.messages,
		"msgsPerSecondPerPartition":  perMessages,
		"partitions":                 l.partitions,
		"lastUpdate":                 0,
	}
}

// workload returns the load of each worker and an estimate of the number of workers needed.
func (c *Controller) workload(term *controller.Term) map[string]any {
	var total load
	workers := []map[string]any{}
	lagging := 0
	for _, worker := range term.Workers.Loads() {
		if !serving(worker) || len(worker.Partitions) == 0 {
			continue
		}
		var own load
		laggingPartitions := []map[string]any{}
		for _, p := range worker.Partitions {
			rate := rateOf(term, worker, p)
			own.add(rate)
			total.add(rate)
			if lag, ok := term.Lag.Table().Lagging(p, time.Now()); ok {
				entry := lagBody(lag)
				entry["topicName"], entry["partitionId"] = p.Topic, p.Partition
				laggingPartitions = append(laggingPartitions, entry)
			}
		}
		if len(laggingPartitions) > 0 {
			lagging++
		}
		workers = append(workers, map[string]any{
			"workerId":                worker.ID,
			"numberOfTopicPartitions": len(worker.Partitions),
			"totalWorkload":           own.body(),
			"laggingTopicPartition":   laggingPartitions,
		})
	}
	expected := 1
	if c.cfg.WorkerCapacity > 0 {
		expected += int(math.Round(total.bytes / c.cfg.WorkerCapacity))
	}
	expected += max(0, lagging-int(float64(len(workers))*c.cfg.DedicatedRatio))
	return map[string]any{
		"autoBalancingEnabled": term.Rebalancer.Balancing(),
		"numOfExpectedWorkers": expected,
		"numOfLaggingWorkers":  lagging,
		"topicWorkload":        total.body(),
		"workerInstances":      workers,
	}
}
