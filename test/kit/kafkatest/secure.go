package kafkatest

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// Secure holds the client settings for a cluster's SASL_SSL listener.
type Secure struct {
	// Bootstrap is the brokers' addresses, host:port each.
	Bootstrap []string
	// CAFile is the PEM file of the authority that signed the brokers' certificate, which is for their IP address and localhost.
	CAFile string
	// CertFile and KeyFile are a client certificate and key. Brokers request a certificate but do not require it.
	CertFile, KeyFile string
	// User and Password are valid with PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512.
	User, Password string
}

const (
	secureUser     = "causeway"
	securePassword = "let-me-through"
)

// Secure returns the client settings for the cluster's SASL_SSL listener, or the zero value if Options.Secure is not
// set.
func (c *Cluster) Secure() Secure {
	if !c.opts.Secure {
		return Secure{}
	}
	s := Secure{
		CAFile: filepath.Join(c.root, "ca.pem"), CertFile: filepath.Join(c.root, "client.pem"), KeyFile: filepath.Join(c.root, "client.key"),
		User: secureUser, Password: securePassword,
	}
	for _, b := range c.brokers {
		s.Bootstrap = append(s.Bootstrap, b.advertisedSecureAddr())
	}
	return s
}

// secureIP returns the IP address of the SECURE listeners.
func (c *Cluster) secureIP() string { return cmp.Or(c.opts.SecureIP, "127.0.0.1") }

func (b *Broker) secureAddr() string {
	return net.JoinHostPort(b.cluster.secureIP(), strconv.Itoa(b.securePort))
}

func (b *Broker) advertisedSecureAddr() string {
	return net.JoinHostPort(cmp.Or(b.cluster.opts.SecureHost, b.cluster.secureIP()), strconv.Itoa(b.securePort))
}

// secureConfig returns the broker settings for the SECURE listener.
func (c *Cluster) secureConfig() map[string]string {
	const module = "org.apache.kafka.common.security."
	return map[string]string{
		"ssl.keystore.type":                            "PEM",
		"ssl.keystore.location":                        filepath.Join(c.root, "broker.both"),
		"ssl.truststore.type":                          "PEM",
		"ssl.truststore.location":                      filepath.Join(c.root, "ca.pem"),
		"ssl.client.auth":                              "requested",
		"listener.name.secure.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
		"listener.name.secure.plain.sasl.jaas.config": fmt.Sprintf("%splain.PlainLoginModule required user_%s=%q;",
			module, secureUser, securePassword),
		"listener.name.secure.scram-sha-256.sasl.jaas.config": module + "scram.ScramLoginModule required;",
		"listener.name.secure.scram-sha-512.sasl.jaas.config": module + "scram.ScramLoginModule required;",
	}
}

// addUser stores the SCRAM credentials in the running cluster.
func (c *Cluster) addUser(ctx context.Context) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...))
	if err != nil {
		return fmt.Errorf("create client: %w", err)
	}
	defer cl.Close()
	// Send one request per mechanism, because KRaft rejects a request that alters the same user twice.
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		err = kafkad.Poll(ctx, kafkad.ReadyWithin, func(ctx context.Context) error {
			// Create the value for each attempt, because the call fills in the salt.
			user := kadm.UpsertSCRAM{User: secureUser, Mechanism: mechanism, Iterations: 4096, Password: securePassword}
			altered, err := kadm.NewClient(cl).AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{user})
			if err != nil {
				return err
			}
			return altered.Error()
		})
		if err != nil {
			return fmt.Errorf("add user: %w\n%s", err, c.Logs())
		}
	}
	return nil
}

// writeCertificates creates a CA and the broker and client certificates, valid for one day.
func (c *Cluster) writeCertificates() error {
	ca, err := c.issue("causeway test authority", nil)
	if err != nil {
		return err
	}
	broker, err := c.issue("broker", ca)
	if err != nil {
		return err
	}
	client, err := c.issue("client", ca)
	if err != nil {
		return err
	}
	for name, text := range map[string][]byte{
		"ca.pem": ca.certPEM, "broker.both": append(broker.keyPEM, broker.certPEM...), // a PEM key store is a single file
		"client.pem": client.certPEM, "client.key": client.keyPEM,
	} {
		if err := os.WriteFile(filepath.Join(c.root, name), text, 0o600); err != nil {
			return fmt.Errorf("write certificate: %w", err)
		}
	}
	return nil
}

// identity is a certificate and its key.
type identity struct {
	cert            *x509.Certificate
	key             *ecdsa.PrivateKey
	certPEM, keyPEM []byte
}

// issue creates an identity signed by ca, or a self-signed CA if ca is nil.
func (c *Cluster) issue(name string, ca *identity) (*identity, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate key: %w", err)
	}
	serial, err := rand.Int(rand.Reader, big.NewInt(1<<62))
	if err != nil {
		return nil, fmt.Errorf("generate serial: %w", err)
	}
	cert := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.ParseIP(c.secureIP())},
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	if c.opts.SecureHost != "" {
		cert.DNSNames = []string{c.opts.SecureHost}
		cert.IPAddresses = nil
	}
	parent := &identity{cert: cert, key: key}
	if ca == nil {
		cert.IsCA = true
		cert.KeyUsage = x509.KeyUsageCertSign
		cert.ExtKeyUsage = nil
		cert.DNSNames = nil
		cert.IPAddresses = nil
	} else {
		parent = ca
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, parent.cert, &key.PublicKey, parent.key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate: %w", err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key) // Kafka reads only PKCS #8 keys
	if err != nil {
		return nil, fmt.Errorf("encode key: %w", err)
	}
	return &identity{
		cert: cert, key: key,
		certPEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		keyPEM:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8}),
	}, nil
}
