package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/state/backup"
)

// Admin runs admin commands. *controller.Term implements it and documents the methods. To add a command, add a method
// to Term, add it to this interface, and register a handler in adminRoutes. Errors wrap the sentinel errors of
// package route.
type Admin interface {
	Topic(name string) (coordination.Topic, coordination.Assignment, error)
	InSource(ctx context.Context, topic string) (partitions int32, err error)
	Add(ctx context.Context, topic string, partitions int32) error
	AddFromSource(ctx context.Context, topic string) (partitions int32, err error)
	Expand(ctx context.Context, topic string, partitions int32) error
	Delete(ctx context.Context, topic string) error

	PauseRoute(ctx context.Context, on bool) error
	PauseTopic(ctx context.Context, topic string, on bool) error
	PausePartition(ctx context.Context, p route.Partition, on bool) error
	LimitTopic(ctx context.Context, topic string, l route.Limits) error
	LimitPartition(ctx context.Context, p route.Partition, l route.Limits) error
	Reset(ctx context.Context, p route.Partition, to route.OffsetSpec) error
	Retry(ctx context.Context, p route.Partition) error

	LiveWorkers() []string
	Loads() []controller.Load
	Drain(ctx context.Context, worker string, on bool) error
	Move(ctx context.Context, p route.Partition, worker string) error
	Rebalance(ctx context.Context) (moved int, err error)

	Backup(ctx context.Context) (state.Snapshot, error)
	Restore(ctx context.Context, saved state.Snapshot) (backup.Restored, error)
}

// Leadership determines whether a controller serves a request itself or forwards it to the leader.
type Leadership interface {
	// Admin returns false unless this process is the leader.
	Admin() (Admin, bool)
	// Leader returns the leader. Each field is empty if it is unknown.
	Leader(ctx context.Context) coordination.Leader
}

// Lead returns the Leadership of a controller.
func Lead(c *controller.Controller) Leadership { return leadership{c} }

type leadership struct{ controller *controller.Controller }

// Admin implements Leadership.
func (l leadership) Admin() (Admin, bool) {
	term, err := l.controller.Term()
	if err != nil {
		return nil, false
	}
	return termAdmin{term.Topics, term.Partitions, term.Workers, term.Rebalancer, term.Backups}, true
}

// termAdmin implements Admin.
type termAdmin struct {
	*controller.TopicCommands
	*controller.PartitionCommands
	*controller.WorkerCommands
	*controller.Rebalancer
	*backup.Service
}

// Leader implements Leadership.
func (l leadership) Leader(ctx context.Context) coordination.Leader {
	// The error is ignored here, because Mirror.Status reports it.
	leader, _ := l.controller.Leader(ctx)
	return leader
}

// Worker describes a worker in the native API. Its rates include only the partitions that have been measured.
type Worker struct {
	ID               string  `json:"id"`
	State            string  `json:"state"` // active, standby, draining, silent, gone
	Partitions       int     `json:"partitions"`
	RecordsPerSecond float64 `json:"records_per_second"`
	BytesPerSecond   float64 `json:"bytes_per_second"`
	Reason           string  `json:"reason"` // why the worker is considered unresponsive
	Address          string  `json:"address,omitempty"`
	Version          string  `json:"version,omitempty"`
}

// Worker states.
const (
	WorkerActive   = "active"
	WorkerStandby  = "standby"
	WorkerDraining = "draining"
	WorkerSilent   = "silent" // has a ZooKeeper session but does not respond
	WorkerGone     = "gone"
)

// workerOf converts the controller's view of a worker to the API type.
func workerOf(w controller.Load) Worker {
	out := Worker{
		ID:               w.ID,
		State:            WorkerActive,
		Partitions:       len(w.Partitions),
		RecordsPerSecond: w.Rate.Messages,
		BytesPerSecond:   w.Rate.Bytes,
	}
	switch {
	case !w.Live:
		out.State = WorkerGone
	case w.Draining:
		out.State = WorkerDraining
	case w.Silent > 0:
		out.State = WorkerSilent
	case w.Spare:
		out.State = WorkerStandby
	}
	if w.Silent > 0 {
		out.Reason = "no response for " + w.Silent.String()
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

// Size limits for request bodies.
const (
	maxBodyBytes   = 1 << 20
	maxBackupBytes = 64 << 20
)

// adminHandler handles a request on the leader.
type adminHandler func(http.ResponseWriter, *http.Request, Admin)

// adminRoutes registers the endpoints that only a controller serves.
func (s *Server) adminRoutes(all endpoints) {
	const topic, partition = "/api/v1/topics/{topic}", "/api/v1/topics/{topic}/partitions/{partition}"
	for pattern, handle := range map[string]adminHandler{
		"GET /api/v1/workers":                     s.listWorkers,
		"POST /api/v1/workers/{id}/drain":         command(drainWorker(true)),
		"POST /api/v1/workers/{id}/enable":        command(drainWorker(false)),
		"GET /api/v1/groups":                      s.listGroups,
		"GET /api/v1/groups/{group}":              s.getGroup,
		"POST /api/v1/groups/{group}/sync":        s.syncGroup,
		"POST /api/v1/routes/{name}/pause":        s.pauseRoute(true),
		"POST /api/v1/routes/{name}/resume":       s.pauseRoute(false),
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
		"GET /api/v1/sync/plan":                   s.syncPlan,
		"POST " + cutoversPath:                    s.cutover(s.startCutover),
		"GET /api/v1/cutovers":                    s.cutover(s.listCutovers),
		"GET /api/v1/cutovers/{id}":               s.cutover(s.getCutover),
		"POST /api/v1/cutovers/{id}/cancel":       s.cutover(s.cancelCutover),
		"GET /api/v1/readiness":                   s.cutover(s.failoverReadiness),
		"GET /api/v1/gaps":                        s.cutover(s.listGaps),
		"POST /api/v1/gaps/accept":                s.cutover(s.acceptGaps),
		"POST " + gapRecordsPath:                  s.cutover(s.gapRecords),
		"GET /api/v1/promotions":                  s.cutover(s.listPromotions),
		"GET " + gatewaysPath:                     s.cutover(s.listGateways),
		"POST " + gatewayReportsPath:              s.cutover(s.reportGateway),
		"DELETE " + gatewaysPath + "/{id}":        s.cutover(s.removeGateway),
		"GET /api/v1/backup":                      getBackup,
		"POST /api/v1/restore":                    s.restore,
	} {
		limit := int64(maxBodyBytes)
		if pattern == "POST /api/v1/restore" || pattern == "POST "+gatewayReportsPath {
			limit = maxBackupBytes
		}
		all[pattern] = func(w http.ResponseWriter, r *http.Request) {
			admin, ok := s.deps.Leadership.Admin()
			if !ok {
				s.forward(w, r, s.rejectLeaderless, s.rejectUnreachable)
				return
			}
			r.Body = http.MaxBytesReader(w, r.Body, limit)
			handle(w, r, admin)
		}
	}
}

// command wraps an admin command in an HTTP handler. If the command succeeds, the handler responds 202 without a body.
func command(run func(*http.Request, Admin) error) adminHandler {
	return func(w http.ResponseWriter, r *http.Request, admin Admin) {
		writeResult(w, http.StatusAccepted, nil, run(r, admin))
	}
}

// onPartition is like command, and also parses the topic and partition in the path.
func onPartition(run func(*http.Request, Admin, route.Partition) error) adminHandler {
	return command(func(r *http.Request, admin Admin) error {
		p, err := partitionInPath(r)
		if err != nil {
			return err
		}
		return run(r, admin, p)
	})
}

func partitionInPath(r *http.Request) (route.Partition, error) {
	n, err := strconv.ParseInt(r.PathValue("partition"), 10, 32)
	if err != nil {
		return route.Partition{}, fmt.Errorf("%w: partition %q is not a number", route.ErrInvalid, r.PathValue("partition"))
	}
	return route.Partition{Topic: r.PathValue("topic"), Partition: int32(n)}, nil
}

// writeAdminError responds with the HTTP status and error code that correspond to err.
func writeAdminError(w http.ResponseWriter, err error) {
	for _, kind := range []struct {
		of   error
		code int
		name string
	}{
		{route.ErrNotFound, http.StatusNotFound, "not_found"},
		{route.ErrAbsent, http.StatusNotFound, "not_found"},
		{route.ErrExists, http.StatusConflict, "conflict"},
		{route.ErrAlready, http.StatusConflict, "conflict"},
		{route.ErrUnsupported, http.StatusConflict, "conflict"},
		{route.ErrInvalid, http.StatusUnprocessableEntity, "invalid"},
		{route.ErrNoSource, http.StatusUnprocessableEntity, "invalid"},
		{route.ErrNotLeader, http.StatusServiceUnavailable, "no_leader"},
	} {
		if errors.Is(err, kind.of) {
			writeError(w, kind.code, kind.name, strings.TrimPrefix(err.Error(), kind.of.Error()+": "))
			return
		}
	}
	writeError(w, http.StatusServiceUnavailable, "unavailable", err.Error())
}

// writeResult responds with err if it is not nil, and otherwise with code and the optional body.
func writeResult(w http.ResponseWriter, code int, body any, err error) {
	switch {
	case err != nil:
		writeAdminError(w, err)
	case body == nil:
		w.WriteHeader(code)
	default:
		respond(w, code, body)
	}
}

func (s *Server) listWorkers(w http.ResponseWriter, r *http.Request, admin Admin) {
	all := admin.Loads()
	out := make([]Worker, 0, len(all))
	for _, load := range all {
		worker := workerOf(load)
		if s.deps.Worker != nil && load.ID == s.deps.Identity.Worker {
			worker.Address = s.deps.Address
			worker.Version = s.deps.Identity.Version
		} else if s.deps.DescribeWorker != nil {
			worker.Address, worker.Version = s.deps.DescribeWorker(load.ID)
		}
		out = append(out, worker)
	}
	respondList(w, r, workerLister(), out)
}

func drainWorker(on bool) func(*http.Request, Admin) error {
	return func(r *http.Request, admin Admin) error { return admin.Drain(r.Context(), r.PathValue("id"), on) }
}

func rebalance(r *http.Request, admin Admin) error {
	_, err := admin.Rebalance(r.Context())
	return err
}

// newTopic is the body of POST /api/v1/topics. Partitions defaults to the partition count of the source topic.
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
		err = fmt.Errorf("%w: field \"topic\" is required", route.ErrInvalid)
	case body.Partitions < 0:
		err = fmt.Errorf("%w: field \"partitions\" is %d, but must be at least 1", route.ErrInvalid, body.Partitions)
	case body.Partitions == 0:
		body.Partitions, err = admin.AddFromSource(r.Context(), body.Topic)
	default:
		if err = checkPartitionCount(r.Context(), admin, body.Topic, body.Partitions); err == nil {
			err = admin.Add(r.Context(), body.Topic, body.Partitions)
		}
	}
	writeResult(w, http.StatusCreated, body, err)
}

// checkPartitionCount rejects a request for more partitions than the source topic has. The check is skipped if the
// source's partition count is unknown. The extra partitions could not be mirrored, and the count cannot be reduced
// later.
func checkPartitionCount(ctx context.Context, admin Admin, topic string, partitions int32) error {
	n, err := admin.InSource(ctx, topic)
	switch {
	case errors.Is(err, route.ErrNoSource), errors.Is(err, route.ErrAbsent):
		return nil
	case err != nil:
		return err
	case partitions > n:
		return fmt.Errorf("%w: field \"partitions\" is %d, but the source topic has only %d", route.ErrInvalid, partitions, n)
	}
	return nil
}

func removeTopic(w http.ResponseWriter, r *http.Request, admin Admin) {
	// Like uReplicator, Delete excludes even an unknown topic from discovery. In this API, a 404 must change nothing.
	_, _, err := admin.Topic(r.PathValue("topic"))
	if !errors.Is(err, route.ErrNotFound) {
		err = admin.Delete(r.Context(), r.PathValue("topic"))
	}
	writeResult(w, http.StatusNoContent, nil, err)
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
		return fmt.Errorf("%w: topic %q is not mirrored", route.ErrNotFound, name)
	case body.Partitions < topic.Partitions:
		return fmt.Errorf("%w: field \"partitions\" is %d, but the topic already has %d, and the partition count cannot be reduced", route.ErrInvalid, body.Partitions, topic.Partitions)
	}
	if err := checkPartitionCount(r.Context(), admin, name, body.Partitions); err != nil {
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
		return fmt.Errorf("%w: field \"worker\" is required; use an empty string to unpin the partition", route.ErrInvalid)
	}
	return admin.Move(r.Context(), p, *body.Worker)
}

func getBackup(w http.ResponseWriter, r *http.Request, admin Admin) {
	saved, err := admin.Backup(r.Context())
	writeResult(w, http.StatusOK, saved, err)
}

// RestoreTimeout limits the restore of one route, which writes to the state for each topic.
const RestoreTimeout = 10 * time.Minute

func (s *Server) restore(w http.ResponseWriter, r *http.Request, admin Admin) {
	r, cancel := s.slow(w, r, RestoreTimeout)
	defer cancel()

	var body json.RawMessage
	var saved state.Snapshot
	var result backup.Restored
	err := decode(r, &body)
	if err == nil {
		// Use json.Unmarshal, which accepts unknown fields, because a backup from a newer release may have additional
		// fields.
		if err = json.Unmarshal(body, &saved); err != nil {
			err = fmt.Errorf("%w: the body is not a backup: %w", route.ErrInvalid, err)
		}
	}
	if err == nil {
		result, err = admin.Restore(r.Context(), saved)
	}
	writeResult(w, http.StatusAccepted, result, err)
}

func pauseTopic(on bool) func(*http.Request, Admin) error {
	return func(r *http.Request, admin Admin) error {
		return admin.PauseTopic(r.Context(), r.PathValue("topic"), on)
	}
}

func pausePartition(on bool) func(*http.Request, Admin, route.Partition) error {
	return func(r *http.Request, admin Admin, p route.Partition) error {
		return admin.PausePartition(r.Context(), p, on)
	}
}

func limitTopic(r *http.Request, admin Admin) error {
	limits, err := readLimits(r)
	if err != nil {
		return err
	}
	return admin.LimitTopic(r.Context(), r.PathValue("topic"), limits)
}

func limitPartition(r *http.Request, admin Admin, p route.Partition) error {
	limits, err := readLimits(r)
	if err != nil {
		return err
	}
	return admin.LimitPartition(r.Context(), p, limits)
}

// readLimits parses rate limits, which replace the current ones. An omitted limit means unlimited.
func readLimits(r *http.Request) (route.Limits, error) {
	var body struct {
		Records *float64 `json:"records_per_second"`
		Bytes   *float64 `json:"bytes_per_second"`
	}
	if err := decode(r, &body); err != nil {
		return route.Limits{}, err
	}
	if body.Records == nil && body.Bytes == nil {
		return route.Limits{}, fmt.Errorf("%w: set records_per_second or bytes_per_second; 0 means unlimited", route.ErrInvalid)
	}
	limits := route.Limits{
		RecordsPerSecond: *cmp.Or(body.Records, new(0.0)),
		BytesPerSecond:   *cmp.Or(body.Bytes, new(0.0)),
	}
	return limits, limits.Validate()
}

func retryPartition(r *http.Request, admin Admin, p route.Partition) error {
	return admin.Retry(r.Context(), p)
}

// resetPartition handles a request to reset a partition's offset. It immediately rejects an offset below the last known
// log start offset. The log start offset only increases, so such a reset could never succeed.
func (s *Server) resetPartition(r *http.Request, admin Admin, p route.Partition) error {
	to, err := readResetTarget(r)
	if err != nil {
		return err
	}
	if at, ok := to.Offset(); ok {
		for _, partition := range s.deps.Mirror.Status().Partitions {
			if partition.Source() == p && at < partition.SourceStart {
				return fmt.Errorf("%w: field \"to\": offset %d is below the log start offset %d of the source", route.ErrInvalid, at, partition.SourceStart)
			}
		}
	}
	return admin.Reset(r.Context(), p, to)
}

// readResetTarget parses the body of a reset request. An offset may be a JSON number or a string.
func readResetTarget(r *http.Request) (route.OffsetSpec, error) {
	var body struct {
		To json.RawMessage `json:"to"`
	}
	if err := decode(r, &body); err != nil {
		return route.OffsetSpec{}, err
	}
	if len(body.To) == 0 {
		return route.OffsetSpec{}, fmt.Errorf("%w: field \"to\" is required and must be earliest, latest, target, an offset, or a time such as 2006-01-02T15:04:05Z", route.ErrInvalid)
	}
	text := string(body.To)
	if text[0] == '"' {
		if err := json.Unmarshal(body.To, &text); err != nil {
			return route.OffsetSpec{}, fmt.Errorf("%w: to: %w", route.ErrInvalid, err)
		}
	}
	to, err := route.ParseOffsetSpec(text)
	if err != nil {
		return route.OffsetSpec{}, fmt.Errorf("%w: %w", route.ErrInvalid, err)
	}
	return to, nil
}

// decode reads a JSON request body and rejects unknown fields. If the body is empty, the destination value is
// unchanged.
func decode(r *http.Request, into any) error {
	decoder := json.NewDecoder(r.Body)
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	// The message of this error names Go types, so it is replaced below.
	wrong, wrongType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case wrongType && wrong.Type.Kind() == reflect.String:
		return fmt.Errorf("%w: %s: %s: must be a string", route.ErrInvalid, wrong.Field, wrong.Value)
	case wrongType && wrong.Field != "":
		return fmt.Errorf("%w: %s: %s: must be a number", route.ErrInvalid, wrong.Field, wrong.Value)
	case wrongType:
		return fmt.Errorf("%w: invalid request body: expected a JSON object, found %s", route.ErrInvalid, wrong.Value)
	case err != nil:
		reason := strings.TrimPrefix(err.Error(), "json: ")
		if strings.HasPrefix(reason, "unknown field") { // this error has no type of its own
			reason += "; the body can have " + fieldNames(into)
		}
		return fmt.Errorf("%w: invalid request body: %s", route.ErrInvalid, reason)
	}
	if _, err = decoder.Token(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: invalid request body: unexpected data after the JSON value", route.ErrInvalid)
	}
	return nil
}

// fieldNames lists the JSON fields of the struct that body points to.
func fieldNames(body any) string {
	var names []string
	for _, field := range reflect.VisibleFields(reflect.TypeOf(body).Elem()) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" && name != "-" {
			names = append(names, strconv.Quote(name))
		}
	}
	return strings.Join(names, ", ")
}
