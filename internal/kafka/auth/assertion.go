package auth

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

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
	if a.Algorithm != "" {
		algorithm = a.Algorithm
	}
	method := jwt.GetSigningMethod(algorithm)
	if method == nil {
		return "", fmt.Errorf("the algorithm %s is not supported", algorithm)
	}
	claims := jwt.MapClaims{}
	maps.Copy(claims, a.Claims)
	claims["iat"], claims["nbf"], claims["exp"] = now.Unix(), now.Add(-a.Backdate).Unix(), now.Add(a.Lifetime).Unix()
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
