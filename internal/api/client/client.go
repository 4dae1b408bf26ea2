package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// pageSize is the number of items per page when a whole list is fetched.
	pageSize = "1000"
	// dialTimeout applies separately to the TCP connect and to the TLS handshake.
	dialTimeout = 10 * time.Second
	// idleTimeout is how long an idle connection stays open.
	idleTimeout = 30 * time.Second
)

// Config holds the address of the API and the credentials.
type Config struct {
	// URL is the scheme, host and port of the API, without a trailing slash.
	URL string
	// Token returns the bearer token, or "" for none. It is called for each request, so a rotated token takes effect.
	Token func() (string, error)
	// RootCAs are used to verify the server's certificate. If it is nil, the system CAs are used.
	RootCAs *x509.CertPool
	// DialTimeout limits the TCP connect. The default is 10 seconds.
	DialTimeout time.Duration
}

// Client calls the API of one Causeway process. It is safe for concurrent use.
type Client struct {
	// Route is the name of the route that the requests refer to. It may be empty if the deployment has one route. Do not
	// change it while requests are in progress; use ForRoute instead.
	Route string

	direction *route.Direction // nil if the server chooses the direction

	complete func(line string) string // see Completing; may be nil

	cfg  Config
	http *http.Client
	log  hclog.Logger
	wait time.Duration // how long the server may work on a request, in addition to responseTimeout

	partial, warnedOfRole *atomic.Bool
}

// New returns a client. It does not connect.
func New(cfg Config, log hclog.Logger) *Client {
	return &Client{
		cfg:          cfg,
		log:          log,
		partial:      &atomic.Bool{},
		warnedOfRole: &atomic.Bool{},
		http: &http.Client{
			Transport: &http.Transport{
				Proxy:               http.ProxyFromEnvironment,
				DialContext:         cfg.dial,
				TLSHandshakeTimeout: dialTimeout,
				TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: cfg.RootCAs},
				IdleConnTimeout:     idleTimeout,
			},
			// Do not follow redirects, because a redirect could send the token to any address.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

func (c Config) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.DialTimeout, dialTimeout))
	defer cancel()
	return program.HostOf(ctx).Dial(ctx, network, address)
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Waiting returns a copy of the client for slow requests, such as long polls. Its response timeout is longer by d.
func (c *Client) Waiting(d time.Duration) *Client {
	slow := *c
	slow.wait = d
	return &slow
}

// Completing returns a copy of the client that changes the command lines in the responses, in addition to the changes
// that c makes. The caller adds the flags that the server does not know.
func (c *Client) Completing(complete func(line string) string) *Client {
	other := *c
	other.complete = func(line string) string { return c.Complete(complete(line)) }
	return &other
}

// Complete changes a command line of the caller like those of a response.
func (c *Client) Complete(line string) string {
	if c.complete == nil {
		return line
	}
	return c.complete(line)
}

// ForRoute returns a copy of the client whose requests refer to the named route. The copy shares the connections.
func (c *Client) ForRoute(name string) *Client {
	other := *c
	other.Route = name
	other.direction = nil
	other.partial = &atomic.Bool{}
	return &other
}

// ForDirection is like ForRoute. Its requests address one direction, also after a failback has moved the topics.
func (c *Client) ForDirection(id route.ID) *Client {
	other := c.ForRoute(id.Name)
	other.direction = &id.Direction
	return other
}

// RouteID returns the argument of ForDirection. For any other client, it returns the forward direction of Route.
func (c *Client) RouteID() route.ID {
	if c.direction == nil {
		return route.ID{Name: c.Route}
	}
	return route.ID{Name: c.Route, Direction: *c.direction}
}

// Partial reports whether the server has marked a list as partial since New or ForRoute. It covers the calls of All.
func (c *Client) Partial() bool { return c.partial.Load() }

// Get decodes the JSON response into v. If v is a *[]byte, it receives the body of any media type. An error
// response is returned as an *Error.
func (c *Client) Get(ctx context.Context, path string, query url.Values, v any) error {
	return c.do(ctx, request{method: http.MethodGet, path: path, query: query}, v)
}

// Send sends body as JSON and decodes the response into v. Both may be nil. An error response wraps an *Error.
func (c *Client) Send(ctx context.Context, method, path string, body, v any) (err error) {
	req := request{method: method, path: path}
	if report, isReport := body.(*clientswitch.Report); isReport {
		req.instance = report.Instance
	}
	if body != nil {
		if req.body, err = json.Marshal(body); err != nil {
			return fmt.Errorf("failed to encode the request for %s: %w", path, err)
		}
	}
	return c.ExplainRole(ctx, c.do(ctx, req, v))
}

// All reads every page of a list.
func All[T any](ctx context.Context, c *Client, path string, query url.Values) ([]T, error) {
	all := []T{}
	err := Pages(ctx, c, path, query, func(page *api.List[T]) string {
		all = append(all, page.Items...)
		c.partial.CompareAndSwap(false, page.Partial)
		return page.Next
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// Pages passes each page of a list to the function each, which returns the page's field Next. Use it instead of All if
// the response has more fields than api.List.
func Pages[P any](ctx context.Context, c *Client, path string, query url.Values, each func(page *P) (next string)) error {
	q := url.Values{"limit": {pageSize}}
	maps.Copy(q, query)
	for {
		var page P
		if err := c.Get(ctx, path, q, &page); err != nil {
			return err
		}
		next := each(&page)
		if next == "" {
			return nil
		}
		q.Set("after", next)
	}
}

// ExplainRole adds a hint to a 404 or 405 error if the server is a worker, because only a controller serves admin
// requests. It returns other errors unchanged.
func (c *Client) ExplainRole(ctx context.Context, err error) error {
	failed, ok := errors.AsType[*Error](err)
	if !ok || (failed.Status != http.StatusNotFound && failed.Status != http.StatusMethodNotAllowed) {
		return err
	}
	var status api.Status
	if c.Get(ctx, "/api/v1/status", nil, &status) == nil && status.Role == "worker" {
		return fmt.Errorf("this process is a worker; send the request to a controller: %w", err)
	}
	return err
}

// Retriable reports whether a retry may succeed. That is the case if the mirror is not running yet, the topic has not
// been discovered yet, or a long poll timed out.
func Retriable(err error) bool {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status == http.StatusNotFound || e.Status == http.StatusServiceUnavailable ||
			e.Status == http.StatusRequestTimeout
	}
	_, network := errors.AsType[interface {
		error
		Timeout() bool
	}](err)
	return network
}

const cutoversPath = "/api/v1/cutovers"

// StartCutover starts a cutover of any kind, and returns its plan without waiting. If the same cutover is
// running or done, it returns that plan. A refusal is an *Error with status 409 whose code is a status.Code. A dry
// run is never refused; its plan lists the blockers.
func (c *Client) StartCutover(ctx context.Context, req cutover.Request) (plan cutover.Plan, err error) {
	err = c.Send(ctx, http.MethodPost, cutoversPath, req, &plan)
	return plan, err
}

// Cutover returns the progress or the report of a plan.
func (c *Client) Cutover(ctx context.Context, id string) (plan cutover.Plan, err error) {
	err = c.Get(ctx, cutoversPath+"/"+url.PathEscape(id), nil, &plan)
	return plan, err
}

// CancelCutover cancels a plan that has changed nothing yet. Otherwise the error has status 409.
func (c *Client) CancelCutover(ctx context.Context, id string) (plan cutover.Plan, err error) {
	err = c.Send(ctx, http.MethodPost, cutoversPath+"/"+url.PathEscape(id)+"/cancel", nil, &plan)
	return plan, err
}

// Cutovers lists the stored plans, oldest first, without their partitions and groups.
func (c *Client) Cutovers(ctx context.Context) ([]cutover.Plan, error) {
	return All[cutover.Plan](ctx, c, cutoversPath, nil)
}

// Promotions lists the promoted topics.
func (c *Client) Promotions(ctx context.Context) ([]cutover.Promotion, error) {
	return All[cutover.Promotion](ctx, c, "/api/v1/promotions", nil)
}

// Placement returns which cluster the clients of each topic use, as far as the direction knows.
func (c *Client) Placement(ctx context.Context) (p cutover.Placement, err error) {
	err = c.Get(ctx, "/api/v1/placement", nil, &p)
	return p, err
}

// Discover is like Placement, but the leader first looks for new topics.
func (c *Client) Discover(ctx context.Context) (p cutover.Placement, err error) {
	err = c.Get(ctx, "/api/v1/placement", url.Values{"discover": {"true"}}, &p)
	return p, err
}

// Gaps lists the known gaps.
func (c *Client) Gaps(ctx context.Context) ([]gaps.Gap, error) {
	return All[gaps.Gap](ctx, c, "/api/v1/gaps", nil)
}

// Readiness describes what a failover would leave behind. topics holds patterns; none means the whole route.
func (c *Client) Readiness(ctx context.Context, topics []string) (r cutover.Readiness, err error) {
	err = c.Get(ctx, "/api/v1/readiness", url.Values{"topics": topics}, &r)
	return r, err
}

// AcceptGaps accepts gaps that Gaps has returned.
func (c *Client) AcceptGaps(ctx context.Context, knownGaps []gaps.Gap) error {
	const perRequest = 100 // the server limits the size of a request
	for some := range slices.Chunk(knownGaps, perRequest) {
		if err := c.Send(ctx, http.MethodPost, "/api/v1/gaps/accept", api.AcceptGaps{Gaps: some}, nil); err != nil {
			return err
		}
	}
	return nil
}

// GapRecords calls each with every page of the records of a gap that Gaps has returned, in order.
func (c *Client) GapRecords(ctx context.Context, g gaps.Gap, each func(boundary.GapPage) error) error {
	for {
		var page boundary.GapPage
		if err := c.Send(ctx, http.MethodPost, "/api/v1/gaps/records", g, &page); err != nil {
			return err
		}
		if err := each(page); err != nil || page.Next < 0 {
			return err
		}
		g.From = page.Next
	}
}

// ApplyHeld lists the held config changes of some topics, or applies them.
func (c *Client) ApplyHeld(ctx context.Context, req metasync.ApplyRequest) (held metasync.HeldTopics, err error) {
	err = c.Waiting(api.SyncPlanTimeout).Send(ctx, http.MethodPost, "/api/v1/sync/apply", req, &held)
	return held, err
}

// Subjects returns the state of schema sync, with all subjects that the query selects.
func (c *Client) Subjects(ctx context.Context, query url.Values) (api.SubjectList, error) {
	// The leader can finish another comparison between two pages. With the largest page, all states are of one comparison.
	largestPage := url.Values{"limit": {"100000"}}
	maps.Copy(largestPage, query)

	var all api.SubjectList
	all.Items = []schemasync.Subject{}
	err := Pages(ctx, c, "/api/v1/schemas", largestPage, func(page *api.SubjectList) string {
		all.SchemaSync = page.SchemaSync
		all.Items = append(all.Items, page.Items...)
		return page.Next
	})
	return all, err
}

const gatewaysPath = "/api/v1/gateways"

// ReportGateway sends the report of a gateway. The response takes up to clientswitch.PollTimeout if there is no
// new directive.
func (c *Client) ReportGateway(ctx context.Context, report *clientswitch.Report) (*clientswitch.Directive, error) {
	directive := new(clientswitch.Directive)
	if err := c.Send(ctx, http.MethodPost, "/api/v1/gateway-reports", report, directive); err != nil {
		return nil, err
	}
	return directive, nil
}

// Gateways lists the registered gateways of the route, sorted by ID.
func (c *Client) Gateways(ctx context.Context) ([]clientswitch.Gateway, error) {
	var list api.GatewayList
	err := c.Get(ctx, gatewaysPath, nil, &list)
	return list.Gateways, err
}

// RemoveGateway ends the registration of a gateway that is stopped for good.
func (c *Client) RemoveGateway(ctx context.Context, id string) error {
	return c.Send(ctx, http.MethodDelete, gatewaysPath+"/"+url.PathEscape(id), nil, nil)
}
