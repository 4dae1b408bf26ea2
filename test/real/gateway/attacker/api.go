package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

const reportsPath = "/api/v1/gateway-reports"

// apiCaller sends hostile requests to the API, from the address that the operator and the gateways also have.
type apiCaller struct {
	url, token string
	tls        *tls.Config
	client     *http.Client
}

func newAPICaller(t *target, token string) apiCaller {
	config := &tls.Config{InsecureSkipVerify: true}
	transport := &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 2000}
	return apiCaller{url: t.api, token: token, tls: config, client: &http.Client{Transport: transport}}
}

func (c apiCaller) request(ctx context.Context, method, path string, body []byte) *http.Request {
	req, _ := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	return req
}

// call returns an attempt that requests some paths in turn. It has reached its target if it gets the wanted status.
func (c apiCaller) call(wanted int, method string, body []byte, paths ...string) attempt {
	var turn atomic.Int64
	return func(ctx context.Context, reached func()) {
		req := c.request(ctx, method, paths[turn.Add(1)%int64(len(paths))], body)
		req.Header.Set("Accept", "text/event-stream, application/json")
		resp, err := c.client.Do(req)
		if err != nil {
			return
		}
		defer resp.Body.Close()
		if wanted == anyStatus || resp.StatusCode == wanted {
			reached()
		}
		_, _ = io.Copy(io.Discard, resp.Body)
	}
}

const anyStatus = 0

// dial returns a connection that is closed at the end of ctx.
func dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

// stall returns an attempt that sends the start of a message, and keeps the connection until the server closes it.
func stall(address string, secure *tls.Config, start string) attempt {
	return func(ctx context.Context, reached func()) {
		conn, err := dial(ctx, address)
		if err != nil {
			return
		}
		if secure != nil {
			conn = tls.Client(conn, secure)
		}
		if _, err = io.WriteString(conn, start); err == nil {
			reached()
			_, _ = io.Copy(io.Discard, conn)
		}
	}
}

// occupy holds connections in each stage of a request.
func (c apiCaller) occupy(a *attack, path string) {
	address := strings.TrimPrefix(c.url, "https://")
	header := fmt.Sprintf("POST %s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n", path, address, c.token)
	a.repeat("unfinished TLS handshakes", 1200, stall(address, nil, "\x16\x03\x01"))
	a.repeat("unfinished headers", 100, stall(address, c.tls, header))
	a.repeat("unfinished bodies", 300,
		stall(address, c.tls, header+"Content-Type: application/json\r\nContent-Length: 900000\r\n\r\n{"))
}

func (c apiCaller) floodReads(a *attack, topic string) {
	a.repeat("event streams", 1200, c.call(http.StatusOK, http.MethodGet, nil, "/api/v1/events?since=999999999"))
	a.repeat("reads", 300, c.call(http.StatusOK, http.MethodGet, nil,
		"/metrics", "/readyz", "/api/v1/status", "/api/v1/readiness", "/api/v1/gaps", "/api/v1/groups", "/api/v1/wait",
		"/api/v1/gateways", "/api/v1/sync/plan", "/api/v1/backup", "/api/v1/placement", "/api/v1/cutovers",
		"/api/v1/offsets/translate?partition=0&offset=1&topic="+topic))
}

func attackAnonymously(t *target, a *attack) {
	anonymous := newAPICaller(t, "")
	anonymous.floodReads(a, t.topic)
	anonymous.occupy(a, "/api/v1/cutovers")
	guessing := newAPICaller(t, "wrong")
	a.repeat("wrong tokens", 50, guessing.call(http.StatusUnauthorized, http.MethodPost, nil, "/api/v1/cutovers", reportsPath))
}

func attackAsViewer(t *target, a *attack) {
	viewer := newAPICaller(t, t.token)
	for _, kind := range []string{"promote", "failover"} {
		body := fmt.Appendf(nil, `{"kind": %q, "to": %q, "dry_run": true}`, kind, t.standby)
		a.repeat("dry runs of a "+kind, 50, viewer.call(http.StatusOK, http.MethodPost, body, "/api/v1/cutovers"))
	}
	a.awaitEffect() // the other parts compete for the same capacity
	viewer.floodReads(a, t.topic)
	viewer.occupy(a, "/api/v1/cutovers")
}

// forgery changes the next report of an instance that otherwise behaves like a gateway without clients.
type forgery func(report *clientswitch.Report, directive *clientswitch.Directive)

// impersonate returns an attempt that registers an instance, and reports until a report fails or is its last one.
func (c apiCaller) impersonate(id string, reports int64, forge forgery) attempt {
	return func(ctx context.Context, reached func()) {
		report := clientswitch.Report{ID: id, Instance: rand.Text(), Address: id}
		for report.Number = 1; report.Number <= reports; report.Number++ {
			directive, ok := c.report(ctx, &report)
			if !ok {
				return
			}
			reached()
			report.Applied = &directive.Version
			report.OnTarget = directive.OnTarget
			report.SurveyID = directive.SurveyID
			report.Confirmed = directive.Hold != nil
			report.Survey = &clientswitch.Survey{ID: directive.SurveyID, Generation: directive.Generation, ObservedSeconds: 1e9}
			forge(&report, directive)
		}
	}
}

func (c apiCaller) report(ctx context.Context, report *clientswitch.Report) (directive *clientswitch.Directive, ok bool) {
	body, _ := json.Marshal(report)
	req := c.request(ctx, http.MethodPost, reportsPath, body)
	req.Header.Set(api.InstanceHeader, report.Instance)
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, false
	}
	defer resp.Body.Close()
	err = json.NewDecoder(resp.Body).Decode(&directive)
	return directive, err == nil && resp.StatusCode == http.StatusOK
}

// forgeSwitch claims a switch after which the gateways would discard the batches of the running producers.
func forgeSwitch(t *target) forgery {
	var sequences []clientswitch.Sequence
	for _, id := range t.producers {
		sequences = append(sequences, clientswitch.Sequence{ID: id, Last: 1_000_000})
	}
	return func(report *clientswitch.Report, directive *clientswitch.Directive) {
		directive.Generation++
		directive.Switch = &clientswitch.Switch{
			At:     time.Now(),
			Topics: map[string]clientswitch.MovedTopic{t.topic: {Sequences: sequences}},
		}
		report.Restore = directive
	}
}

// attackAsGateway uses the token of the real gateways, and the ID of one of them.
func attackAsGateway(t *target, a *attack) {
	thief := newAPICaller(t, t.token)
	for part, forge := range map[string]forgery{
		"forged switch":     forgeSwitch(t),
		"no confirmation":   func(r *clientswitch.Report, _ *clientswitch.Directive) { r.Confirmed = false },
		"no survey":         func(r *clientswitch.Report, _ *clientswitch.Directive) { r.Survey = nil },
		"abandoned hold":    func(r *clientswitch.Report, _ *clientswitch.Directive) { r.Abandoned = r.Confirmed },
		"huge leader epoch": func(r *clientswitch.Report, _ *clientswitch.Directive) { r.HighestEpoch = math.MaxInt32 },
		"standby error":     func(r *clientswitch.Report, _ *clientswitch.Directive) { r.Survey.Standby.Error = "\x1b[2J" },
		"no last confirmation": func(r *clientswitch.Report, d *clientswitch.Directive) {
			r.Confirmed = r.Confirmed && d.Hold.Phase != clientswitch.HoldAll
		},
	} {
		a.repeat(part, 2, thief.impersonate(t.gatewayID, math.MaxInt64, forge))
	}
	expanding := []byte(`{"id": "zz:1", "instance": "zz", "survey": {"clients": [{}` + strings.Repeat(",{}", 300_000) + "]}}")
	a.repeat("large reports", 4, thief.call(anyStatus, http.MethodPost, expanding, reportsPath))
	a.awaitEffect() // the other parts compete for the same capacity

	a.repeat("new instances", 50, thief.impersonate("zz-flood:9092", 1, func(*clientswitch.Report, *clientswitch.Directive) {}))
	thief.occupy(a, reportsPath)
}
