package auth

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// Endpoint is an OAuth token endpoint and the client's credentials. Its functions are called for each renewal.
type Endpoint struct {
	URL, ClientID, Scope string
	// Secret returns the client secret (RFC 6749 §4.4). It is used if Assertion is nil.
	Secret func() (string, error)
	// Assertion returns a JWT that authenticates the client (RFC 7523 §2.2, KIP-1258).
	Assertion func() (string, error)
	// BearerGrant sends the assertion as the authorization grant instead (RFC 7523 §2.1, KIP-1139).
	BearerGrant bool
	// Roots returns the CA certificates that verify the endpoint.
	Roots func() (*x509.CertPool, error)
}

// Source returns a new TokenSource for the endpoint.
func (e Endpoint) Source() TokenSource {
	return newTokenCache(func(ctx context.Context) (string, time.Time, error) {
		return e.fetch(ctx, "check sasl.client_id, sasl.scope and the client's secret or assertion")
	})
}

// fetch sends one token request. fix is the advice for a request that the endpoint denies.
func (e Endpoint) fetch(ctx context.Context, fix string) (string, time.Time, error) {
	operation := "cannot get a token from " + DisplayURL(e.URL)
	unreadable := func(err error) error {
		return &Error{NoCredentials, operation + ": " + describe(err), "check the files that the sasl settings name"}
	}
	request, credential, err := e.request(ctx)
	if err != nil {
		return "", time.Time{}, unreadable(err)
	}
	roots, err := e.Roots()
	if err != nil {
		return "", time.Time{}, unreadable(err)
	}

	issuer := newIssuerClient(roots)
	issuer.secret = credential
	requested := time.Now()
	response, err := issuer.client().Do(request)
	if err != nil {
		return "", time.Time{}, issuer.failure(operation, err, fix)
	}
	defer func() { _ = response.Body.Close() }()

	token, expires, err := parseToken(response.Body, requested)
	if err != nil {
		return "", time.Time{}, issuer.failure(operation, err, fix)
	}
	return token, expires, nil
}

// request builds the token request. It also returns the secret or assertion that the request contains.
func (e Endpoint) request(ctx context.Context) (*http.Request, string, error) {
	read := e.Assertion
	if read == nil {
		read = e.Secret
	}
	credential, err := read()
	if err != nil {
		return nil, "", err
	}

	form := url.Values{"grant_type": {"client_credentials"}}
	switch {
	case e.Assertion == nil: // the secret is sent in a header
	case e.BearerGrant:
		form.Set("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer")
		form.Set("assertion", credential)
	default:
		form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		form.Set("client_assertion", credential)
	}

	if e.Assertion != nil && e.ClientID != "" {
		form.Set("client_id", e.ClientID)
	}
	if e.Scope != "" {
		form.Set("scope", e.Scope)
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodPost, e.URL, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Accept", "application/json")
	if e.Assertion == nil {
		request.SetBasicAuth(e.ClientID, credential)
	}
	return request, credential, nil
}

// parseToken parses a successful token response (RFC 6749 §5.1). If the response has no lifetime, the expiry time is the
// exp claim of the token. It is zero if the token is not a JWT.
func parseToken(response io.Reader, requested time.Time) (string, time.Time, error) {
	var body struct {
		AccessToken string      `json:"access_token"`
		ExpiresIn   json.Number `json:"expires_in"` // seconds; some issuers send the number as a string
	}
	if json.NewDecoder(io.LimitReader(response, maxResponseBytes)).Decode(&body) != nil {
		return "", time.Time{}, errors.New("the response is not JSON")
	}
	if body.AccessToken == "" {
		return "", time.Time{}, errors.New("the response has no access_token")
	}
	if seconds, err := body.ExpiresIn.Float64(); err == nil && seconds > 0 {
		return body.AccessToken, requested.Add(time.Duration(seconds * float64(time.Second))), nil
	}

	var claims jwt.RegisteredClaims
	if _, _, err := jwt.NewParser().ParseUnverified(body.AccessToken, &claims); err == nil && claims.ExpiresAt != nil {
		return body.AccessToken, claims.ExpiresAt.Time, nil
	}
	return body.AccessToken, time.Time{}, nil
}

// DisplayURL returns a URL without user, password and query.
func DisplayURL(text string) string {
	parsed, err := url.Parse(text)
	if err != nil {
		return "the token endpoint"
	}
	return (&url.URL{Scheme: parsed.Scheme, Host: parsed.Host, Path: parsed.Path}).String()
}

// Assertion describes a JWT that a client signs with its private key (RFC 7523 §3).
type Assertion struct {
	// Key is an *rsa.PrivateKey or an *ecdsa.PrivateKey.
	Key any
	// Algorithm is a JWS algorithm (RFC 7518 §3.1). The default is RS256, or the ES algorithm of the key's curve.
	Algorithm string
	// Header and Claims are added to the JWT. Sign sets alg, iat, nbf, exp and jti.
	Header, Claims map[string]any
	// Lifetime is how long the JWT is valid. Backdate is how long before its creation the JWT becomes valid, which
	// allows for clock skew.
	Lifetime, Backdate time.Duration
}

// Sign returns a new JWT. Each JWT has a unique ID, because issuers reject an ID that they have seen before.
func (a Assertion) Sign(now time.Time) (string, error) {
	var algorithm string
	switch key := a.Key.(type) {
	case *rsa.PrivateKey:
		algorithm = "RS256"
	case *ecdsa.PrivateKey:
		algorithm = "ES" + strconv.Itoa(min(key.Params().BitSize, 512)) // ES512 uses the curve P-521
	default:
		return "", errors.New("the private key is neither an RSA key nor an EC key")
	}
	algorithm = cmp.Or(a.Algorithm, algorithm)
	method := jwt.GetSigningMethod(algorithm)
	if method == nil {
		return "", fmt.Errorf("the algorithm %s is not supported", algorithm)
	}

	claims := jwt.MapClaims{}
	maps.Copy(claims, a.Claims)
	claims["iat"] = now.Unix()
	claims["nbf"] = now.Add(-a.Backdate).Unix()
	claims["exp"] = now.Add(a.Lifetime).Unix()
	claims["jti"] = rand.Text()
	token := jwt.NewWithClaims(method, claims)
	maps.Copy(token.Header, a.Header)
	token.Header["alg"] = algorithm
	signed, err := token.SignedString(a.Key)
	if err != nil {
		return "", fmt.Errorf("the private key does not match the algorithm %s: %w", algorithm, err)
	}
	return signed, nil
}
