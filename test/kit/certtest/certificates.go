package certtest

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/stretchr/testify/require"
	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"
)

// StorePassword is the password of every test store. keytool requires at least six characters.
const StorePassword = "st0re-secret"

// Authority signs the certificates of one test.
type Authority struct {
	Cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// KeyPair is a certificate with its key.
type KeyPair struct {
	Cert *x509.Certificate
	Key  *ecdsa.PrivateKey
	CA   *Authority
}

// NewAuthority creates a self-signed CA.
func NewAuthority(t *testing.T, name string) *Authority {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(24 * time.Hour),
		IsCA:     true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	cert, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return &Authority{Cert: cert, key: key}
}

// Issue signs a certificate for the given name. That name is the certificate's only DNS name.
func (a *Authority) Issue(t *testing.T, name string) *KeyPair {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	serial, err := rand.Int(rand.Reader, big.NewInt(1<<60))
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(12 * time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{
			x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth,
		},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.Cert, key.Public(), a.key)
	require.NoError(t, err)
	cert, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return &KeyPair{Cert: cert, Key: key, CA: a}
}

// PEM returns a certificate as PEM.
func PEM(cert *x509.Certificate) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
}

// ChainPEM returns the certificate followed by its CA certificate.
func (i *KeyPair) ChainPEM() string { return PEM(i.Cert) + PEM(i.CA.Cert) }

// KeyPEM returns the private key as PKCS8, encrypted if there is a password.
func (i *KeyPair) KeyPEM(t *testing.T, password string) string {
	t.Helper()
	label := "PRIVATE KEY"
	der, err := x509.MarshalPKCS8PrivateKey(i.Key)
	if password != "" {
		label = "ENCRYPTED PRIVATE KEY"
		der, err = pkcs8.MarshalPrivateKey(i.Key, []byte(password), nil)
	}
	require.NoError(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der}))
}

// TLS returns the certificate and key in the form that a TLS server needs.
func (i *KeyPair) TLS() tls.Certificate {
	return tls.Certificate{Certificate: [][]byte{i.Cert.Raw, i.CA.Cert.Raw}, PrivateKey: crypto.PrivateKey(i.Key)}
}

// PKCS12 returns the key pair as a PKCS12 key store.
func (i *KeyPair) PKCS12(t *testing.T) []byte {
	t.Helper()
	data, err := pkcs12.Modern.Encode(i.Key, i.Cert, []*x509.Certificate{i.CA.Cert}, StorePassword)
	require.NoError(t, err)
	return data
}

// JKS returns the certificate and its private key as a JKS keystore. The key is protected by a separate password.
func (i *KeyPair) JKS(t *testing.T, keyPassword string) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(i.Key)
	require.NoError(t, err)
	store := keystore.New()
	require.NoError(t, store.SetPrivateKeyEntry("me", keystore.PrivateKeyEntry{
		CreationTime: time.Now(), PrivateKey: der,
		CertificateChain: []keystore.Certificate{
			{Type: "X.509", Content: i.Cert.Raw}, {Type: "X.509", Content: i.CA.Cert.Raw},
		},
	}, []byte(keyPassword)))
	var out bytes.Buffer
	require.NoError(t, store.Store(&out, []byte(StorePassword)))
	return out.Bytes()
}

// TrustPKCS12 returns the authority as a PKCS12 trust store.
func (a *Authority) TrustPKCS12(t *testing.T) []byte {
	t.Helper()
	data, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{a.Cert}, StorePassword)
	require.NoError(t, err)
	return data
}

// TrustJKS returns the authority as a JKS trust store.
func (a *Authority) TrustJKS(t *testing.T) []byte {
	t.Helper()
	store := keystore.New()
	require.NoError(t, store.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{
		CreationTime: time.Now(), Certificate: keystore.Certificate{Type: "X.509", Content: a.Cert.Raw},
	}))
	var out bytes.Buffer
	require.NoError(t, store.Store(&out, []byte(StorePassword)))
	return out.Bytes()
}

// WriteFile creates a temporary file that contains data, and returns its path.
func WriteFile[T string | []byte](t *testing.T, name string, data T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(data), 0o600))
	return path
}

// WithoutTempDir replaces the test's temporary directories in a text.
func WithoutTempDir(t *testing.T, text string) string {
	t.Helper()
	return regexp.MustCompile(regexp.QuoteMeta(filepath.Dir(t.TempDir()))+`/\d+`).ReplaceAllString(text, "DIR")
}
