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
	"github.com/causeway-mirror/causeway/internal/route"
)

// Admin runs admin commands. *controller.Term implements it and documents the methods. A new command needs a method of
// Term, a line in one of these interfaces, and a handler in adminRoutes. Errors have the kinds of package control.
type Admin interface {
	TopicAdmin
	Operator
	WorkerAdmin
	Save() controller.Saved
	Restore(ctx context.Context, saved controller.Saved) error
}

// TopicAdmin changes which topics are mirrored.
type TopicAdmin interface {
	Topic(name string) (controller.Topic, controller.Assignment, error)
	InSource(ctx context.Context, topic string) (partitions int32, err error)
	Add(ctx context.Context, topic string, partitions int32) error
	AddFromSource(ctx context.Context, topic string) (partitions int32, err error)
	Expand(ctx context.Context, topic string, partitions int32) error
	Delete(ctx context.Context, topic string) error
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

// Worker is a worker as the native API shows it. What nobody has measured is not counted in its rates.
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
	WorkerSilent   = "silent" // it has a session, and does not answer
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

// adminRoutes are the calls that only the leader of a cluster can answer.
func (s *Server) adminRoutes(mux *router) {
	for pattern, handle := range map[string]func(http.ResponseWriter, *http.Request, Admin){
		"GET /api/v1/workers":                                     listWorkers,
		"POST /api/v1/workers/{id}/drain":                         drainWorker(true),
		"POST /api/v1/workers/{id}/enable":                        drainWorker(false),
		"POST /api/v1/rebalance":                                  rebalance,
		"POST /api/v1/topics":                                     addTopic,
		"DELETE /api/v1/topics/{topic}":                           removeTopic,
		"POST /api/v1/topics/{topic}/expand":                      expandTopic,
		"POST /api/v1/topics/{topic}/partitions/{partition}/move": movePartition,
		"GET /api/v1/backup":                                      backup,
		"POST /api/v1/restore":                                    restore,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			admin, ok := s.deps.Leadership.Admin()
			if !ok {
				s.forward(w, r, s.rejectLeaderless)
				return
			}
			r.Body = http.MaxBytesReader(w, r.Body, mostBackup)
			handle(w, r, admin)
		})
	}
}

// mostBackup bounds what a call may bring: a backup of a large cluster.
const mostBackup = 64 << 20

// refuseWrite answers an error of the controller. The code says of what kind it is, and the message what is the matter.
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

// done answers a write.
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

// read is decode for a call that answers by itself; false: what is wrong is told.
func read(w http.ResponseWriter, r *http.Request, into any) bool {
	err := decode(r, into)
	if err != nil {
		refuseWrite(w, err)
	}
	return err == nil
}

func listWorkers(w http.ResponseWriter, r *http.Request, admin Admin) {
	all := admin.Loads()
	out := make([]Worker, 0, len(all))
	for _, one := range all {
		out = append(out, workerOf(one))
	}
	answerList(w, r, workerLister(), out)
}

func drainWorker(on bool) func(http.ResponseWriter, *http.Request, Admin) {
	return func(w http.ResponseWriter, r *http.Request, admin Admin) {
		done(w, http.StatusAccepted, nil, admin.Drain(r.Context(), r.PathValue("id"), on))
	}
}

func rebalance(w http.ResponseWriter, r *http.Request, admin Admin) {
	_, err := admin.Rebalance(r.Context())
	done(w, http.StatusAccepted, nil, err)
}

// newTopic is the body of POST /api/v1/topics. Without partitions it gets as many as the source has.
type newTopic struct {
	Topic      string `json:"topic"`
	Partitions int32  `json:"partitions,omitempty"`
}

func addTopic(w http.ResponseWriter, r *http.Request, admin Admin) {
	var body newTopic
	if !read(w, r, &body) {
		return
	}
	var err error
	switch {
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

func expandTopic(w http.ResponseWriter, r *http.Request, admin Admin) {
	var body struct {
		Partitions int32 `json:"partitions"`
	}
	if !read(w, r, &body) {
		return
	}
	topic, _, err := admin.Topic(r.PathValue("topic"))
	switch {
	case err != nil:
		err = fmt.Errorf("%w: topic %q is not mirrored", control.ErrNotFound, r.PathValue("topic"))
	case body.Partitions < topic.Partitions:
		err = fmt.Errorf("%w: partitions: %d: it has %d, and topics do not shrink", control.ErrInvalid, body.Partitions, topic.Partitions)
	default:
		if err = beyondSource(r.Context(), admin, r.PathValue("topic"), body.Partitions); err == nil {
			err = admin.Expand(r.Context(), r.PathValue("topic"), body.Partitions)
		}
	}
	done(w, http.StatusAccepted, nil, err)
}

// partitionOf is the partition that a path names.
func partitionOf(r *http.Request) (route.Partition, error) {
	n, err := strconv.ParseInt(r.PathValue("partition"), 10, 32)
	if err != nil {
		return route.Partition{}, fmt.Errorf("%w: partition %q is no number", control.ErrInvalid, r.PathValue("partition"))
	}
	return route.Partition{Topic: r.PathValue("topic"), Partition: int32(n)}, nil
}

func movePartition(w http.ResponseWriter, r *http.Request, admin Admin) {
	var body struct {
		Worker *string `json:"worker"`
	}
	if !read(w, r, &body) {
		return
	}
	p, err := partitionOf(r)
	switch {
	case err != nil:
	case body.Worker == nil:
		err = fmt.Errorf("%w: worker is missing; an empty one frees the partition", control.ErrInvalid)
	default:
		err = admin.Move(r.Context(), p, *body.Worker)
	}
	done(w, http.StatusAccepted, nil, err)
}

func backup(w http.ResponseWriter, _ *http.Request, admin Admin) {
	answer(w, http.StatusOK, admin.Save())
}

func restore(w http.ResponseWriter, r *http.Request, admin Admin) {
	var body json.RawMessage
	if !read(w, r, &body) {
		return
	}
	var saved controller.Saved
	if err := json.Unmarshal(body, &saved); err != nil { // unlike read, it accepts the fields of a newer release
		refuseWrite(w, fmt.Errorf("%w: the body is not a backup: %w", control.ErrInvalid, err))
		return
	}
	done(w, http.StatusAccepted, nil, admin.Restore(r.Context(), saved))
}
