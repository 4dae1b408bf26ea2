package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"
)

const (
	// tokenTimeout limits one request to a token endpoint.
	tokenTimeout = 10 * time.Second
	// maxTokenBytes limits the size of the endpoint's response.
	maxTokenBytes = 1 << 20
	// defaultUnsecuredLifetime is the default lifetime of an unsigned token.
	defaultUnsecuredLifetime = time.Hour
)

// Unsecured describes an unsigned token (RFC 7519 §6), like those that Java's unsecured login creates for test
// clusters.
type Unsecured struct {
	// Claims are the token's claims, except for iat and exp.
	Claims map[string]any
	// Lifetime is how long each token is valid.
	Lifetime time.Duration
}

// tokenSource returns a function that returns the token for one connection.
func (c Config) tokenSource() func(context.Context) (string, error) {
	s := c.SASL
	switch {
	case s.Unsecured != nil:
		return func(context.Context) (string, error) { return s.Unsecured.token(time.Now()) }
	case s.TokenEndpoint != "":
		return newTokenEndpoint(c).token
	default:
		return func(context.Context) (string, error) { return s.Token.orFile(s.TokenFile) }
	}
}

// token creates an unsigned token with the given issue time.
func (u Unsecured) token(now time.Time) (string, error) {
	lifetime := u.Lifetime
	if lifetime <= 0 {
		lifetime = defaultUnsecuredLifetime
	}
	claims := map[string]any{}
	maps.Copy(claims, u.Claims)
	claims["iat"] = float64(now.UnixMilli()) / 1000
	claims["exp"] = float64(now.Add(lifetime).UnixMilli()) / 1000
	body, err := json.Marshal(claims)
	if err != nil {
		return "", fmt.Errorf("marshal claims: %w", err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(body) + ".", nil
}

// tokenEndpoint fetches tokens with the client credentials grant (RFC 6749 §4.4). It caches each token for 80% of its
// lifetime.
type tokenEndpoint struct {
	cfg       Config
	semaphore chan struct{} // held during a fetch; guards the fields below

	cached  string
	renewAt time.Time
}

func newTokenEndpoint(cfg Config) *tokenEndpoint {
	return &tokenEndpoint{cfg: cfg, semaphore: make(chan struct{}, 1)}
}

// token returns the cached token or fetches a new one. Concurrent callers wait for the fetch, or until their own
// context is canceled.
func (e *tokenEndpoint) token(ctx context.Context) (string, error) {
	select {
	case e.semaphore <- struct{}{}:
		defer func() { <-e.semaphore }()
	case <-ctx.Done():
		return "", fmt.Errorf("wait for a token from %s: %w", displayURL(e.cfg.SASL.TokenEndpoint), ctx.Err())
	}
	if e.cached != "" && time.Now().Before(e.renewAt) {
		return e.cached, nil
	}
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	token, lifetime, err := e.fetch(ctx)
	if err != nil {
		return "", fmt.Errorf("fetch token from %s: %w", displayURL(e.cfg.SASL.TokenEndpoint), err)
	}
	e.cached, e.renewAt = token, time.Now().Add(lifetime*4/5)
	return token, nil
}

// fetch sends one token request. The secret is sent only in a header, so it cannot appear in an error.
func (e *tokenEndpoint) fetch(ctx context.Context) (string, time.Duration, error) {
	s := e.cfg.SASL
	secret, err := s.ClientSecret.orFile(s.ClientSecretFile)
	if err != nil {
		return "", 0, err
	}
	form := url.Values{"grant_type": {"client_credentials"}}
	if s.Scope != "" {
		form.Set("scope", s.Scope)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.TokenEndpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return "", 0, fmt.Errorf("make request: %w", err)
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Accept", "application/json")
	request.SetBasicAuth(s.ClientID, secret)
	client, err := e.client()
	if err != nil {
		return "", 0, err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", 0, withoutURL(err)
	}
	defer func() { _ = response.Body.Close() }()
	return parseToken(response, secret)
}

// client returns an HTTP client that trusts both the system's CA certificates and the brokers' CA certificates, because
// a company often uses one CA for both. Keep-alive is disabled, because a token is fetched only about once an hour. The
// client does not follow redirects, because net/http would send the client secret to any port or subdomain of the
// endpoint's host, even over plain HTTP.
func (e *tokenEndpoint) client() (*http.Client, error) {
	store, key := e.cfg.TLS.trustStore()
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	if store != (Store{}) {
		certificates, err := readTrust(store, key)
		if err != nil {
			return nil, e.cfg.withUserKey(err)
		}
		for _, certificate := range certificates {
			pool.AddCert(certificate)
		}
	}
	return &http.Client{Transport: &http.Transport{
		Proxy:             http.ProxyFromEnvironment,
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12},
	}, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}, nil
}

// oauthErrorCode matches the error codes of RFC 6749 §5.2. Other text from the token endpoint is not shown, because it
// could echo the credentials of the request.
var oauthErrorCode = regexp.MustCompile(`^[a-z_]{1,40}$`)

// parseToken parses the endpoint's response (RFC 6749 §5).
func parseToken(response *http.Response, secret string) (string, time.Duration, error) {
	var body struct {
		AccessToken string  `json:"access_token"`
		ExpiresIn   float64 `json:"expires_in"` // seconds
		Error       string  `json:"error"`
	}
	err := json.NewDecoder(io.LimitReader(response.Body, maxTokenBytes)).Decode(&body)
	if !oauthErrorCode.MatchString(body.Error) || body.Error == secret {
		body.Error = ""
	}
	switch {
	case response.StatusCode/100 == 3:
		return "", 0, fmt.Errorf("status %d: redirects are not followed; configure the final URL as the token endpoint", response.StatusCode)
	case response.StatusCode != http.StatusOK:
		return "", 0, fmt.Errorf("status %d %s", response.StatusCode, body.Error)
	case err != nil:
		return "", 0, errors.New("the response is not JSON")
	case body.AccessToken == "":
		return "", 0, errors.New("the response has no access_token")
	}
	return body.AccessToken, time.Duration(body.ExpiresIn * float64(time.Second)), nil
}

// withoutURL removes the URL that net/http adds to its errors, because the URL may contain a password.
func withoutURL(err error) error {
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		return wrapped.Err
	}
	return err
}

// displayURL returns a URL without user, password and query.
func displayURL(text string) string {
	parsed, err := url.Parse(text)
	if err != nil {
		return "the token endpoint"
	}
	return (&url.URL{Scheme: parsed.Scheme, Host: parsed.Host, Path: parsed.Path}).String()
}
