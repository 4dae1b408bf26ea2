package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/redact"
)

const (
	// maxResponseBytes limits the size of a response. It bounds memory use if the configured address belongs to a
	// server other than Causeway.
	maxResponseBytes = 256 << 20
	// responseTimeout is the timeout for a normal request. It is longer than the server's own timeouts.
	responseTimeout = time.Minute
)

type request struct {
	method, path string
	query        url.Values
	body         []byte // JSON; nil for none
	instance     string // the value of api.InstanceHeader, if any
}

type response struct {
	status    int
	mediaType string
	body      []byte
}

// Error is an error response of the API.
type Error struct {
	api.ErrorResponse

	Status int // the HTTP status code
}

// Error returns the message, the error code and the status code.
func (e *Error) Error() string {
	if e.Code == "" {
		return e.Message
	}
	return fmt.Sprintf("%s (%s, http %d)", e.Message, e.Code, e.Status)
}

// NotFound returns an error that counts as a response with the status 404, for a finding of the caller.
func NotFound(message string) error {
	return &Error{api.ErrorResponse{Message: message}, http.StatusNotFound}
}

// Unavailable is like NotFound, for the status 503.
func Unavailable(message string) error {
	return &Error{api.ErrorResponse{Message: message}, http.StatusServiceUnavailable}
}

// IsNotFound reports whether err is a response with the status 404.
func IsNotFound(err error) bool {
	failed, ok := errors.AsType[*Error](err)
	return ok && failed.Status == http.StatusNotFound
}

// do sends a request and decodes the response, unless into is nil.
func (c *Client) do(ctx context.Context, req request, into any) error {
	token, err := c.cfg.Token()
	if err != nil {
		return err
	}
	text := c.cfg.URL + req.path
	query := url.Values{}
	maps.Copy(query, req.query)
	if c.Route != "" {
		query.Set(api.RouteParameter, c.Route)
	}
	if c.direction != nil {
		query.Set(api.DirectionParameter, c.direction.String())
	}
	switch {
	case len(query) == 0:
	case strings.Contains(req.path, "?"):
		text += "&" + query.Encode()
	default:
		text += "?" + query.Encode()
	}
	target, err := url.Parse(text)
	if err != nil {
		return fmt.Errorf("request to %s: %w", redact.URL(text), unwrapURL(err))
	}
	got, err := c.exchange(ctx, req, target, token)
	raw, wantsBytes := into.(*[]byte)
	if c.complete != nil && !wantsBytes {
		got.body = cmdline.RewriteJSON(got.body, c.complete)
	}
	switch {
	case err != nil:
		return transportError("the mirror at --api "+redact.URL(c.cfg.URL), err)
	case got.status/100 != 2:
		return got.asError(target, token)
	case into == nil:
		return nil
	case wantsBytes:
		*raw = got.body
		return nil
	}
	if err = json.Unmarshal(got.body, into); err != nil {
		return fmt.Errorf("failed to decode the response from %s: %w", req.path, err)
	}
	return nil
}

// transportError describes a request that got no response. It adds a hint if the connection could not be established.
func transportError(server string, err error) error {
	dial, ok := errors.AsType[*net.OpError](err)
	if !ok || dial.Op != "dial" {
		return fmt.Errorf("request to %s: %w", server, err)
	}
	err = dial.Err // the error message already names the server's address
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = errno
	}
	return fmt.Errorf("cannot reach %s: %w; start the mirror, or set --api (CAUSEWAY_API) to another of its processes; "+
		"each process logs its address when it starts", server, err)
}

// exchange sends one request and reads the whole response.
func (c *Client) exchange(ctx context.Context, req request, target *url.URL, token string) (response, error) {
	limit := responseTimeout + c.wait
	timed, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r, err := http.NewRequestWithContext(timed, req.method, target.String(), bytes.NewReader(req.body))
	if err != nil {
		return response{}, err
	}
	if req.body != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if req.instance != "" {
		r.Header.Set(api.InstanceHeader, req.instance)
	}
	c.log.Debug("request", "method", req.method, "url", withoutUserinfo(target))
	got, err := c.roundTrip(r)
	switch {
	case err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded):
		return response{}, fmt.Errorf("no response within %s: %w", limit, unwrapURL(err))
	case err != nil:
		return response{}, unwrapURL(err)
	}
	return got, nil
}

func (c *Client) roundTrip(r *http.Request) (response, error) {
	resp, err := c.http.Do(r)
	if err != nil {
		return response{}, err
	}
	body, readErr := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	closeErr := resp.Body.Close() // also after a failed read
	if err := errors.Join(readErr, closeErr); err != nil {
		return response{}, err
	}
	if resp.Header.Get(api.ExcessRoleHeader) != "" && !c.warnedOfRole.Swap(true) {
		c.log.Warn("the token in --token-file has the operator role, so it allows a failover; " +
			"add a token with the role gateway to server.auth.tokens, and use that token")
	}
	kind, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	return response{status: resp.StatusCode, mediaType: kind, body: body}, nil
}

// asError converts an error response into an *Error.
func (a *response) asError(target *url.URL, token string) error {
	failed := &Error{Status: a.status}
	if json.Unmarshal(a.body, &failed.ErrorResponse) != nil || failed.Code == "" {
		failed.ErrorResponse = api.ErrorResponse{
			Code:    "unexpected",
			Message: "unexpected response from " + withoutUserinfo(target),
		}
		if line, _, _ := strings.Cut(strings.TrimSpace(string(a.body)), "\n"); a.mediaType == "text/plain" && line != "" {
			failed.Message += ": " + fmt.Sprintf("%.200s", line)
		}
	}
	switch {
	case a.status != http.StatusUnauthorized:
	case token == "":
		failed.Message += "; pass the token file with --token-file or CAUSEWAY_TOKEN_FILE"
	default:
		failed.Message += "; pass a file with one of the server's tokens in --token-file"
	}
	return failed
}

// withoutUserinfo returns the URL without its user name and password, for use in messages and logs.
func withoutUserinfo(u *url.URL) string { return u.Scheme + "://" + u.Host + u.RequestURI() }

// unwrapURL removes the method and URL that net/http adds to an error, because the caller's message already names the
// address.
func unwrapURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}
