package network

import (
	"crypto/x509"
	"errors"
	"os"
)

// ReadCertPool reads CA certificates from a PEM file. For an empty path it returns nil, which makes crypto/tls use the
// system's CA certificates.
func ReadCertPool(path string) (pool *x509.CertPool, err error) {
	if path == "" {
		return pool, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	pool = x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("the file contains no PEM certificate")
	}
	return pool, nil
}
