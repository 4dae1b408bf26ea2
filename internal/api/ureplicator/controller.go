package ureplicator

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
)

// Config has the settings of uReplicator's controller that affect its responses.
type Config struct {
	Cluster        string        // the Helix cluster
	WorkerCapacity float64       // bytes per second that one worker is assumed to handle
	DedicatedRatio float64       // the fraction of workers that may be dedicated to lagging partitions
	UseSource      bool          // whether requests may query the source cluster
	MaxLagAge      time.Duration // /health fails if the lag was not measured for this long; 0 means never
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

// request is a request to a resource. args holds the path segments after the resource name.
type request struct {
	*http.Request

	term *controller.Term
	args []string
}

// arg returns path segment i, or "" if there is none.
func (c request) arg(i int) string {
	if i < len(c.args) {
		return c.args[i]
	}
	return ""
}

// resource describes the endpoints that share a first path segment.
type resource struct {
	counts     []int // allowed numbers of further path segments
	slash      bool  // a trailing slash is ignored
	negotiated bool  // responses have a Vary header
	noPostBody bool  // POST rejects a request body
	allow      []string
	methods    map[string]func(http.ResponseWriter, request)
}

// resources returns the REST resources of the controller API. The methods in each allow field are in the same order as
// in uReplicator's Allow header.
func (c *Controller) resources() map[string]resource {
	get := []string{http.MethodGet}
	return map[string]resource{
		"topics": {
			counts: []int{0, 1}, slash: true, allow: []string{http.MethodGet, http.MethodPut, http.MethodDelete, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){
				http.MethodGet: c.getTopics, http.MethodPost: c.postTopic, http.MethodPut: c.putTopic, http.MethodDelete: c.deleteTopic,
				http.MethodPatch: c.putTopic,
			},
		},
		"health": {
			counts: []int{0}, slash: true, negotiated: true, allow: get,
			methods: map[string]func(http.ResponseWriter, request){http.MethodGet: c.getHealth},
		},
		"validation": {
			counts: []int{0, 1}, slash: true, allow: get,
			methods: map[string]func(http.ResponseWriter, request){http.MethodGet: c.getValidation},
		},
		"admin": {
			counts: []int{0, 1}, negotiated: true, noPostBody: true, allow: []string{http.MethodGet, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){http.MethodGet: c.getAdmin, http.MethodPost: c.postAdmin},
		},
		"instances": {
			counts: []int{0, 1}, slash: true, negotiated: true, allow: []string{http.MethodGet, http.MethodDelete, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){
				http.MethodGet: c.getInstances, http.MethodPost: c.postInstance, http.MethodDelete: c.deleteInstance,
			},
		},
		"offset": {
			counts: []int{0, 2}, slash: true, negotiated: true, allow: get,
			methods: map[string]func(http.ResponseWriter, request){http.MethodGet: c.getOffset},
		},
		"noprogress": {
			counts: []int{0}, negotiated: true, allow: get,
			methods: map[string]func(http.ResponseWriter, request){http.MethodGet: c.getNoProgress},
		},
		"blacklist": {
			counts: []int{0}, negotiated: true, noPostBody: true, allow: []string{http.MethodGet, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){http.MethodGet: c.getBlacklist, http.MethodPost: c.postBlacklist},
		},
	}
}

// maxBodyBytes limits the size of a request body.
const maxBodyBytes = 1 << 20

// ServeHTTP implements http.Handler.
func (c *Controller) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	parts := strings.Split(strings.TrimPrefix(r.URL.Path, "/"), "/")
	res, ok := c.resources()[parts[0]]
	args := parts[1:]
	if n := len(args); n > 0 && args[n-1] == "" && res.slash {
		args = args[:n-1]
	}
	if !ok || !slices.Contains(res.counts, len(args)) || slices.Contains(args, "") {
		writeStatus(w, r, http.StatusNotFound)
		return
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	handle, ok := res.methods[method]
	if !ok {
		w.Header().Set("Allow", strings.Join(res.allow, ", "))
		writeStatus(w, r, http.StatusMethodNotAllowed)
		return
	}
	term, err := c.term()
	if err != nil {
		noLeader(w)
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
	if res.noPostBody && method == http.MethodPost && hasBody(r) {
		writeStatus(w, r, http.StatusUnsupportedMediaType)
		return
	}
	if res.negotiated {
		w.Header().Set("Vary", "Accept-Charset, Accept-Encoding, Accept-Language, Accept")
	}
	handle(w, request{Request: r, term: term, args: args})
}

// hasBody reports whether the request has a body. If the length is unknown, it consumes one byte.
func hasBody(r *http.Request) bool {
	if r.ContentLength >= 0 {
		return r.ContentLength > 0
	}
	first := make([]byte, 1)
	n, _ := io.ReadFull(r.Body, first)
	return n > 0
}
