package rest

import (
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/config"
)

// Config has the settings of uReplicator's controller that affect its responses.
type Config struct {
	Cluster        string        // the Helix cluster
	WorkerCapacity float64       // bytes per second that one worker is assumed to handle
	DedicatedRatio float64       // the fraction of workers that may be dedicated to lagging partitions
	UseSource      bool          // whether requests may query the source cluster
	MaxLagAge      time.Duration // /health fails if the lag was not measured for this long; 0 means never
}

// Defaults of uReplicator.
const (
	workerCapacity = 8 << 20 // bytes per second
	dedicatedRatio = 0.5
)

// minLagAge is the lowest value of Config.MaxLagAge. One measurement of the lag may take this long.
const minLagAge = 30 * time.Second

// ConfigOf returns the settings for the configuration of one route.
func ConfigOf(f *config.Route) Config {
	cfg := Config{
		Cluster:        f.Coordination.ClusterName(),
		WorkerCapacity: workerCapacity,
		DedicatedRatio: dedicatedRatio,
		UseSource:      true,
	}
	if t := f.Compat.Tuning; t != nil {
		cfg.WorkerCapacity = t.WorkerCapacity
		cfg.DedicatedRatio = t.DedicatedRatio
		cfg.UseSource = t.UseSource
	}
	if interval := f.Controller.LagInterval.Duration(); interval > 0 && !f.Compat.NoCheckpoints && f.Source.Known() {
		cfg.MaxLagAge = max(2*interval, minLagAge)
	}
	return cfg
}

// Controller serves the REST API of uReplicator's controller.
type Controller struct {
	cfg  Config
	term func() (*controller.Term, error)
	log  hclog.Logger
}

// NewController returns the HTTP handler for uReplicator's controller API. Pass the method Controller.Term as the
// argument "term". Requests get status 503 whenever that method returns an error.
func NewController(cfg Config, term func() (*controller.Term, error), log hclog.Logger) *Controller {
	return &Controller{cfg: cfg, term: term, log: log}
}

// resources returns the REST resources of the controller API. The methods in each allow field are in the same order as
// in uReplicator's Allow header.
func (c *Controller) resources() map[string]resource {
	get := []string{http.MethodGet}
	return map[string]resource{
		"topics": {
			counts: []int{0, 1},
			slash:  true,
			allow:  []string{http.MethodGet, http.MethodPut, http.MethodDelete, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){
				http.MethodGet:    c.getTopics,
				http.MethodPost:   c.postTopic,
				http.MethodPut:    c.putTopic,
				http.MethodDelete: c.deleteTopic,
				http.MethodPatch:  c.putTopic,
			},
		},
		"health": {
			counts:     []int{0},
			slash:      true,
			negotiated: true,
			allow:      get,
			methods:    map[string]func(http.ResponseWriter, request){http.MethodGet: c.getHealth},
		},
		"validation": {
			counts:  []int{0, 1},
			slash:   true,
			allow:   get,
			methods: map[string]func(http.ResponseWriter, request){http.MethodGet: c.getValidation},
		},
		"admin": {
			counts:     []int{0, 1},
			negotiated: true,
			noPostBody: true,
			allow:      []string{http.MethodGet, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){
				http.MethodGet:  c.getAdmin,
				http.MethodPost: c.postAdmin,
			},
		},
		"instances": {
			counts:     []int{0, 1},
			slash:      true,
			negotiated: true,
			allow:      []string{http.MethodGet, http.MethodDelete, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){
				http.MethodGet:    c.getInstances,
				http.MethodPost:   c.postInstance,
				http.MethodDelete: c.deleteInstance,
			},
		},
		"offset": {
			counts:     []int{0, 2},
			slash:      true,
			negotiated: true,
			allow:      get,
			methods:    map[string]func(http.ResponseWriter, request){http.MethodGet: c.getOffset},
		},
		"noprogress": {
			counts:     []int{0},
			negotiated: true,
			allow:      get,
			methods:    map[string]func(http.ResponseWriter, request){http.MethodGet: c.getNoProgress},
		},
		"blacklist": {
			counts:     []int{0},
			negotiated: true,
			noPostBody: true,
			allow:      []string{http.MethodGet, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){
				http.MethodGet:  c.getBlacklist,
				http.MethodPost: c.postBlacklist,
			},
		},
	}
}

// ServeHTTP implements http.Handler.
func (c *Controller) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	serve(w, r, c.resources(), func(req *request) bool {
		var err error
		if req.term, err = c.term(); err != nil {
			noLeader(w)
		}
		return err == nil
	})
}
