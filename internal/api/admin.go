package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Admin runs admin commands. *controller.Term implements it and documents the methods. A new command needs a method of
// Term, a line in one of these interfaces, and a handler in adminRoutes. Errors have the kinds of package control.
type Admin interface {
	TopicAdmin
	PartitionAdmin
	WorkerAdmin
	Save() controller.Saved
	Restore(ctx context.Context, saved controller.Saved) error
}

// TopicAdmin changes which topics are mirrored.
type TopicAdmin interface {
	Topic(name string) (coordination.Topic, coordination.Assignment, error)
	InSource(ctx context.Context, topic string) (partitions int32, err error)
	Add(ctx context.Context, topic string, partitions int32) error
	AddFromSource(ctx context.Context, topic string) (partitions int32, err error)
	Expand(ctx context.Context, topic string, partitions int32) error
	Delete(ctx context.Context, topic string) error
}

// PartitionAdmin pauses, limits and repositions the mirrored topics and partitions.
type PartitionAdmin interface {
	PauseTopic(ctx context.Context, topic string, on bool) error
	PausePartition(ctx context.Context, p route.Partition, on bool) error
	LimitTopic(ctx context.Context, topic string, l control.Limits) error
	LimitPartition(ctx context.Context, p route.Partition, l control.Limits) error
	Reset(ctx context.Context, p route.Partition, to control.Place) error
	Retry(ctx context.Context, p route.Partition) error
}

// WorkerAdmin changes which worker mirrors which partition.
type WorkerAdmin interface {
	Loads() []controller.Load
	Drain(ctx context.Context, worker string, on bool) error
	Move(ctx context.Context, p route.Partition, worker string) error
	Rebalance(ctx context.Context) (moved int, err error)
}

// Leadership tells a controller's API whether to serve a request or to forward it.
type Leadership interface {
	// Admin returns false unless this process is the leader.
	Admin() (Admin, bool)
	// Leader returns the leader's ID and the base URL of its API. Each is empty if it is unknown.
	Leader(ctx context.Context) (id, address string)
}

// Lead returns the Leadership of a controller.
func Lead(c *controller.Controller) Leadership { return leadership{c} }

type leadership struct{ controller *controller.Controller }

func (l leadership) Admin() (Admin, bool) {
	term, err := l.controller.Term()
	return term, err == nil
}

func (l leadership) Leader(ctx context.Context) (id, address string) {
	leader, _ := l.controller.Leader(ctx) // Mirror.Snapshot reports the error
	return leader.ID, leader.Address
}

// Worker is a worker as the native API shows it. Its rates include only measured partitions.
type Worker struct {
	ID               string  `json:"id"`
	State            string  `json:"state"` // active, standby, draining, silent, gone
	Partitions       int     `json:"partitions"`
	RecordsPerSecond float64 `json:"records_per_second"`
	BytesPerSecond   float64 `json:"bytes_per_second"`
	Reason           string  `json:"reason"` // why it is silent
}

// States of workers.
const (
	WorkerActive   = "active"
	WorkerStandby  = "standby"
	WorkerDraining = "draining"
	WorkerSilent   = "silent" // it has a session, and does not respond
	WorkerGone     = "gone"
)

// workerOf shows a worker of the cluster.
func workerOf(w controller.Load) Worker {
	out := Worker{ID: w.ID, State: WorkerActive, Partitions: len(w.Partitions), RecordsPerSecond: w.Rate.Messages, BytesPerSecond: w.Rate.Bytes}
	switch {
	case !w.Live:
		out.State = WorkerGone
	case w.Draining:
		out.State = WorkerDraining
	case w.Silent > 0:
		out.State = WorkerSilent
	case w.Standby:
		out.State = WorkerStandby
	}
	if w.Silent > 0 {
		out.Reason = "it has not answered for " + w.Silent.String()
	}
	return out
}

func workerLister() lister[Worker] {
	return lister[Worker]{
		key:  func(w *Worker) string { return w.ID },
		text: func(w *Worker) []string { return []string{w.ID, w.State} },
		sorts: map[string]func(a, b *Worker) int{
			"id":                 func(a, b *Worker) int { return cmp.Compare(a.ID, b.ID) },
			"state":              func(a, b *Worker) int { return cmp.Compare(a.State, b.State) },
			"partitions":         func(a, b *Worker) int { return cmp.Compare(a.Partitions, b.Partitions) },
			"records_per_second": func(a, b *Worker) int { return cmp.Compare(a.RecordsPerSecond, b.RecordsPerSecond) },
			"bytes_per_second":   func(a, b *Worker) int { return cmp.Compare(a.BytesPerSecond, b.BytesPerSecond) },
		},
	}
}

// Limits of a request's body.
const (
	maxBodyBytes   = 1 << 20
	maxBackupBytes = 64 << 20
)

// adminHandler handles a request on the leader.
type adminHandler func(http.ResponseWriter, *http.Request, Admin)

// adminRoutes registers the requests that only a controller serves.
func (s *Server) adminRoutes(mux *router) {
	const topic, partition = "/api/v1/topics/{topic}", "/api/v1/topics/{topic}/partitions/{partition}"
	for pattern, handle := range map[string]adminHandler{
		"GET /api/v1/workers":                     listWorkers,
		"POST /api/v1/workers/{id}/drain":         command(drainWorker(true)),
		"POST /api/v1/workers/{id}/enable":        command(drainWorker(false)),
		"POST /api/v1/rebalance":                  command(rebalance),
		"POST /api/v1/topics":                     addTopic,
		"DELETE " + topic:                         removeTopic,
		"POST " + topic + "/expand":               command(expandTopic),
		"POST " + topic + "/pause":                command(pauseTopic(true)),
		"POST " + topic + "/resume":               command(pauseTopic(false)),
		"PUT " + topic + "/limits":                command(limitTopic),
		"POST " + partition + "/move":             onPartition(movePartition),
		"POST " + partition + "/pause":            onPartition(pausePartition(true)),
		"POST " + partition + "/resume":           onPartition(pausePartition(false)),
		"PUT " + partition + "/limits":            onPartition(limitPartition),
		"POST " + partition + "/retry":            onPartition(retryPartition),
		"POST " + partition + "/reset":            onPartition(s.resetPartition),
		"GET /api/v1/dead-letters/{topic}":        s.listDeadLetters,
		"POST /api/v1/dead-letters/{topic}/retry": s.retryDeadLetters,
		"GET /api/v1/backup":                      backup,
		"POST /api/v1/restore":                    command(restore),
	} {
		limit := int64(maxBodyBytes)
		if pattern == "POST /api/v1/restore" {
			limit = maxBackupBytes
		}
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			admin, ok := s.deps.Leadership.Admin()
			if !ok {
				s.forward(w, r, s.rejectLeaderless)
				return
			}
			r.Body = http.MaxBytesReader(w, r.Body, limit)
			handle(w, r, admin)
		})
	}
}

// command returns a handler that responds 202 without a body if run succeeds.
func command(run func(*http.Request, Admin) error) adminHandler {
	return func(w http.ResponseWriter, r *http.Request, admin Admin) {
		done(w, http.StatusAccepted, nil, run(r, admin))
	}
}

// onPartition is command for the partition that the path names.
func onPartition(run func(*http.Request, Admin, route.Partition) error) adminHandler {
	return command(func(r *http.Request, admin Admin) error {
		n, err := strconv.ParseInt(r.PathValue("partition"), 10, 32)
		if err != nil {
			return fmt.Errorf("%w: partition %q is no number", control.ErrInvalid, r.PathValue("partition"))
		}
		return run(r, admin, route.Partition{Topic: r.PathValue("topic"), Partition: int32(n)})
	})
}

// refuseWrite responds with the status code for the kind of the error.
func refuseWrite(w http.ResponseWriter, err error) {
	for _, kind := range []struct {
		of   error
		code int
		name string
	}{
		{control.ErrNotFound, http.StatusNotFound, "not_found"},
		{control.ErrAbsent, http.StatusNotFound, "not_found"},
		{control.ErrExists, http.StatusConflict, "conflict"},
		{control.ErrAlready, http.StatusConflict, "conflict"},
		{control.ErrImpossible, http.StatusConflict, "conflict"},
		{control.ErrInvalid, http.StatusUnprocessableEntity, "invalid"},
		{control.ErrNoSource, http.StatusUnprocessableEntity, "invalid"},
		{control.ErrNotLeader, http.StatusServiceUnavailable, "no_leader"},
	} {
		if errors.Is(err, kind.of) {
			fail(w, kind.code, kind.name, strings.TrimPrefix(err.Error(), kind.of.Error()+": "))
			return
		}
	}
	fail(w, http.StatusServiceUnavailable, "unavailable", err.Error())
}

// done responds to a write.
func done(w http.ResponseWriter, code int, body any, err error) {
	switch {
	case err != nil:
		refuseWrite(w, err)
	case body == nil:
		w.WriteHeader(code)
	default:
		answer(w, code, body)
	}
}

func listWorkers(w http.ResponseWriter, r *http.Request, admin Admin) {
	all := admin.Loads()
	out := make([]Worker, 0, len(all))
	for _, one := range all {
		out = append(out, workerOf(one))
	}
	answerList(w, r, workerLister(), out)
}

func drainWorker(on bool) func(*http.Request, Admin) error {
	return func(r *http.Request, admin Admin) error { return admin.Drain(r.Context(), r.PathValue("id"), on) }
}

func rebalance(r *http.Request, admin Admin) error {
	_, err := admin.Rebalance(r.Context())
	return err
}

// newTopic is the body of POST /api/v1/topics. Without partitions it gets as many as the source has.
type newTopic struct {
	Topic      string `json:"topic"`
	Partitions int32  `json:"partitions,omitempty"`
}

func addTopic(w http.ResponseWriter, r *http.Request, admin Admin) {
	var body newTopic
	err := decode(r, &body)
	switch {
	case err != nil:
	case body.Topic == "":
		err = fmt.Errorf("%w: topic is missing", control.ErrInvalid)
	case body.Partitions < 0:
		err = fmt.Errorf("%w: partitions: %d: must be at least 1", control.ErrInvalid, body.Partitions)
	case body.Partitions == 0:
		body.Partitions, err = admin.AddFromSource(r.Context(), body.Topic)
	default:
		if err = beyondSource(r.Context(), admin, body.Topic, body.Partitions); err == nil {
			err = admin.Add(r.Context(), body.Topic, body.Partitions)
		}
	}
	done(w, http.StatusCreated, body, err)
}

// beyondSource refuses partitions that the source does not have, where that is known: they could not be mirrored, and topics do not shrink.
func beyondSource(ctx context.Context, admin Admin, topic string, partitions int32) error {
	n, err := admin.InSource(ctx, topic)
	switch {
	case errors.Is(err, control.ErrNoSource), errors.Is(err, control.ErrAbsent):
		return nil
	case err != nil:
		return err
	case partitions > n:
		return fmt.Errorf("%w: partitions: %d: the source has %d", control.ErrInvalid, partitions, n)
	}
	return nil
}

func removeTopic(w http.ResponseWriter, r *http.Request, admin Admin) {
	done(w, http.StatusNoContent, nil, admin.Delete(r.Context(), r.PathValue("topic")))
}

func expandTopic(r *http.Request, admin Admin) error {
	var body struct {
		Partitions int32 `json:"partitions"`
	}
	if err := decode(r, &body); err != nil {
		return err
	}
	name := r.PathValue("topic")
	switch topic, _, err := admin.Topic(name); {
	case err != nil:
		return fmt.Errorf("%w: topic %q is not mirrored", control.ErrNotFound, name)
	case body.Partitions < topic.Partitions:
		return fmt.Errorf("%w: partitions: %d: it has %d, and topics do not shrink", control.ErrInvalid, body.Partitions, topic.Partitions)
	}
	if err := beyondSource(r.Context(), admin, name, body.Partitions); err != nil {
		return err
	}
	return admin.Expand(r.Context(), name, body.Partitions)
}

func movePartition(r *http.Request, admin Admin, p route.Partition) error {
	var body struct {
		Worker *string `json:"worker"`
	}
	if err := decode(r, &body); err != nil {
		return err
	}
	if body.Worker == nil {
		return fmt.Errorf("%w: worker is missing; an empty one frees the partition", control.ErrInvalid)
	}
	return admin.Move(r.Context(), p, *body.Worker)
}

func backup(w http.ResponseWriter, _ *http.Request, admin Admin) {
	answer(w, http.StatusOK, admin.Save())
}

func restore(r *http.Request, admin Admin) error {
	var body json.RawMessage
	if err := decode(r, &body); err != nil {
		return err
	}
	var saved controller.Saved
	if err := json.Unmarshal(body, &saved); err != nil { // unlike decode, it accepts the fields of a newer release
		return fmt.Errorf("%w: the body is not a backup: %w", control.ErrInvalid, err)
	}
	return admin.Restore(r.Context(), saved)
}
