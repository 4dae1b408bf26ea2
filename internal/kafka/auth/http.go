package auth

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"time"
)

const (
	// maxResponseBytes limits the size of an issuer's response.
	maxResponseBytes = 1 << 20
	// maxClockSkew is the clock difference above which a rejection is attributed to the clock.
	maxClockSkew = 2 * time.Minute
)

// oauthErrorCode matches the error codes of RFC 6749 §5.2.
var oauthErrorCode = regexp.MustCompile(`^[a-z_]{1,40}$`)

// issuerClient sends the HTTP requests of one renewal, one at a time. It removes the body of every error response,
// because the body can echo the credentials of the request, and libraries copy the body into their errors.
type issuerClient struct {
	transport *http.Transport
	// secret is never shown, even if it looks like an error code.
	secret string
	// rejection describes the last response. It is nil if that response was a success, or if there was no response.
	rejection *Error
}

// newIssuerClient returns a client that uses the proxy of the environment. If roots is nil, it trusts the system's CA
// certificates. Keep-alive is disabled, because tokens are requested rarely.
func newIssuerClient(roots *x509.CertPool) *issuerClient {
	return &issuerClient{transport: &http.Transport{
		Proxy:             http.ProxyFromEnvironment,
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
	}}
}

// newMetadataClient returns a client for the metadata service of this host, which a proxy cannot reach.
func newMetadataClient() *issuerClient {
	c := newIssuerClient(nil)
	c.transport.Proxy = nil
	return c
}

// client returns an HTTP client that does not follow redirects, because net/http would send the credentials to any port
// or subdomain of the issuer's host, even over plain HTTP.
func (c *issuerClient) client() *http.Client {
	return &http.Client{
		Transport:     c,
		Timeout:       fetchTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// RoundTrip implements http.RoundTripper.
func (c *issuerClient) RoundTrip(request *http.Request) (*http.Response, error) {
	c.rejection = nil
	response, err := c.transport.RoundTrip(request)
	if err != nil || response.StatusCode/100 == 2 {
		return response, err
	}
	c.rejection = describeRejection(response, c.secret, time.Now())
	_ = response.Body.Close()
	response.Body = http.NoBody
	return response, nil
}

// describeRejection describes an error response by its status and error codes. Fix is empty if the response does not
// suggest one.
func describeRejection(response *http.Response, secret string, now time.Time) *Error {
	var body struct {
		Error string `json:"error"`
		Codes []int  `json:"error_codes"` // Microsoft Entra ID only
	}
	_ = json.NewDecoder(io.LimitReader(response.Body, maxResponseBytes)).Decode(&body) // the body is optional
	failure := &Error{Problem: Denied, Reason: fmt.Sprintf("status %d", response.StatusCode)}
	if oauthErrorCode.MatchString(body.Error) && body.Error != secret {
		failure.Reason += " " + body.Error
	}
	if len(body.Codes) > 0 {
		failure.Reason += fmt.Sprintf(" AADSTS%d", body.Codes[0])
	}

	date, err := http.ParseTime(response.Header.Get("Date"))
	switch skew := now.Sub(date).Abs(); {
	case response.StatusCode/100 == 3:
		failure.Fix = "redirects are not followed; configure the final URL as the token endpoint"
	case response.StatusCode >= http.StatusInternalServerError, response.StatusCode == http.StatusTooManyRequests:
		failure.Problem = IssuerUnavailable
		failure.Fix = "check the status of the issuer"
	case err == nil && skew > maxClockSkew:
		failure.Problem = ClockSkew
		failure.Fix = fixClock
		failure.Reason += fmt.Sprintf("; the clocks of this host and of the issuer differ by %s", skew.Round(time.Second))
	}
	return failure
}

// failure converts the error of a renewal. fix is the advice for a request that the issuer denied.
func (c *issuerClient) failure(operation string, err error, fix string) *Error {
	if c.rejection == nil {
		return &Error{
			Problem: IssuerUnavailable,
			Reason:  operation + ": " + describe(err),
			Fix:     "check the issuer's address and certificate, and the network",
		}
	}
	return &Error{c.rejection.Problem, operation + ": " + c.rejection.Reason, cmp.Or(c.rejection.Fix, fix)}
}
