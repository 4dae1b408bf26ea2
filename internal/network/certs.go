package network

import (
	"crypto/x509"
	"errors"
	"os"
)

// ReadCertPool reads certificate authorities from a PEM file. For an empty path it returns nil, which crypto/tls takes
// for the system's authorities.
func ReadCertPool(path string) (pool *x509.CertPool, err error) {
	if path == "" {
		return pool, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if pool = x509.NewCertPool(); !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("the file holds no certificate in PEM form")
	}
	return pool, nil
}
