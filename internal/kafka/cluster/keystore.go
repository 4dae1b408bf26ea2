package cluster

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/sha1" //nolint:gosec // see withDigestOfEmptyPassword
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"
)

// The store types, with their Java names.
const (
	storeJKS    = "JKS"
	storePKCS12 = "PKCS12"
	storePEM    = "PEM"
)

// The magic numbers of the two Java store formats. Java also detects JKS and PKCS12 from the content, regardless of the
// configured type.
const (
	magicJKS   = 0xFEEDFEED
	magicJCEKS = 0xCECECECE
)

// loadedStore is a store whose file has been read and whose format has been detected.
type loadedStore struct {
	store    Store
	key      string // the store's key in the configuration file, for errors
	kind     string
	data     []byte
	password string
}

// configError returns an error about one of the store's settings.
func (o *loadedStore) configError(setting, reason, hint string, err error) *ConfigError {
	f := &ConfigError{Key: o.key, Value: o.store.Location, Reason: reason, Hint: hint, Err: err}
	if o.key != "tls.ca_file" {
		f.Key += "." + setting
	}
	if setting != "location" {
		f.Value = "" // never show a password or inline PEM
	}
	return f
}

// loadStore reads a store and detects its format.
func loadStore(store Store, key string) (*loadedStore, error) {
	loaded := &loadedStore{store: store, key: key, kind: storePEM}
	if store.Location == "" {
		return loaded, nil // inline PEM
	}
	var err error
	if loaded.password, err = store.Password.orFile(store.PasswordFile); err != nil {
		return nil, unreadableSecret(key+".password_file", store.PasswordFile, err)
	}
	if loaded.data, err = os.ReadFile(store.Location); err != nil {
		return nil, loaded.configError("location", "cannot be read", "", err)
	}

	loaded.kind = detectFormat(loaded.data)
	if loaded.kind == "" {
		return nil, loaded.configError("location", "is neither JKS nor PKCS12 nor PEM",
			"convert it with keytool -importkeystore -deststoretype PKCS12", nil)
	}
	if declared := strings.ToUpper(store.Type); declared != "" && (declared == storePEM) != (loaded.kind == storePEM) {
		return nil, loaded.configError("location", "contains "+loaded.kind+", but the configured type is "+declared,
			"set the type to "+loaded.kind, nil)
	}
	return loaded, nil
}

// detectFormat returns the store type of data, or an empty string if the format is not supported.
func detectFormat(data []byte) string {
	switch {
	case len(data) >= 4 && binary.BigEndian.Uint32(data) == magicJKS:
		return storeJKS
	case len(data) >= 4 && binary.BigEndian.Uint32(data) == magicJCEKS:
		return ""
	case len(data) > 0 && data[0] == 0x30: // an ASN.1 sequence
		return storePKCS12
	case bytes.Contains(data, []byte("-----BEGIN ")):
		return storePEM
	}
	return ""
}

// readTrust returns the CA certificates of a truststore.
func readTrust(s Store, key string) ([]*x509.Certificate, error) {
	loaded, err := loadStore(s, key)
	if err != nil {
		return nil, err
	}
	var certificates []*x509.Certificate
	switch loaded.kind {
	case storeJKS:
		certificates, err = loaded.trustJKS()
	case storePKCS12:
		certificates, err = pkcs12.DecodeTrustStore(loaded.data, loaded.password)
		if err != nil {
			err = loaded.pkcs12Error(err,
				"create it with keytool -importcert -storetype PKCS12, which marks the certificates as trusted")
		}
	default:
		text, setting := loaded.pemText()
		if certificates, err = parseCertificates(text); err != nil {
			err = loaded.configError(setting, "contains a certificate that cannot be parsed", "", err)
		}
	}
	if err != nil {
		return nil, err
	}
	if len(certificates) == 0 {
		return nil, loaded.configError(loaded.contentSetting(), "contains no trusted certificate",
			"import the CA certificate that signed the brokers' certificates", nil)
	}
	return certificates, nil
}

// contentSetting returns the name of the setting that supplies the store's content.
func (o *loadedStore) contentSetting() string {
	if o.store.Location == "" {
		return "certificates"
	}
	return "location"
}

// pemText returns the certificates as PEM text, and the name of the setting that supplied them.
func (o *loadedStore) pemText() (text, setting string) {
	if o.store.Location == "" {
		return o.store.Certificates, "certificates"
	}
	return string(o.data), "location"
}

// pkcs12Error distinguishes a wrong password from other failures.
func (o *loadedStore) pkcs12Error(err error, hint string) *ConfigError {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) || errors.Is(err, pkcs12.ErrDecryption) {
		return o.configError("password", "is the wrong password for the keystore or truststore", "", nil)
	}
	return o.configError("location", "cannot be read as PKCS12", hint, err)
}

// loadJKS reads a JKS store. Without a password its integrity is not checked, as in Java.
func (o *loadedStore) loadJKS() (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	data := o.data
	if o.password == "" {
		data = withDigestOfEmptyPassword(data)
	}
	err := store.Load(bytes.NewReader(data), []byte(o.password))
	if err == nil {
		return store, nil
	}
	// The JKS library has no typed error for a digest mismatch, so the message is matched.
	if strings.Contains(err.Error(), "invalid digest") {
		return store, o.configError("password",
			"is the wrong password for the keystore or truststore, or the file is damaged", "", nil)
	}
	return store, o.configError("location", "cannot be read as JKS", "", err)
}

// withDigestOfEmptyPassword replaces the last bytes of a JKS store, because the library always checks them. They are the SHA-1
// digest of the password, a fixed phrase and the preceding bytes.
func withDigestOfEmptyPassword(data []byte) []byte {
	content := data[:max(0, len(data)-sha1.Size)]
	digest := sha1.Sum(slices.Concat([]byte("Mighty Aphrodite"), content)) //nolint:gosec // the format prescribes SHA-1
	return slices.Concat(content, digest[:])
}

// trustJKS returns the trusted certificates of a JKS store.
func (o *loadedStore) trustJKS() ([]*x509.Certificate, error) {
	store, err := o.loadJKS()
	if err != nil {
		return nil, err
	}
	var certificates []*x509.Certificate
	for _, alias := range store.Aliases() {
		if !store.IsTrustedCertificateEntry(alias) {
			continue
		}
		entry, err := store.GetTrustedCertificateEntry(alias)
		if err != nil {
			return nil, o.configError("location", "has an unreadable entry "+alias, "", err)
		}
		certificate, err := x509.ParseCertificate(entry.Certificate.Content)
		if err != nil {
			return nil, o.configError("location", "has an unreadable certificate "+alias, "", err)
		}
		certificates = append(certificates, certificate)
	}
	return certificates, nil
}

// readKeys returns the certificate chains of a keystore, leaf first, with their private keys.
func readKeys(s Store, key, keyPassword string) ([]tls.Certificate, error) {
	o, err := loadStore(s, key)
	if err != nil {
		return nil, err
	}
	switch o.kind {
	case storeJKS:
		return o.keysJKS(keyPassword)
	case storePKCS12:
		private, leaf, others, err := pkcs12.DecodeChain(o.data, o.password)
		if err != nil {
			return nil, o.pkcs12Error(err, "the store must contain exactly one private key and its certificate chain")
		}
		return o.pair(private, append([]*x509.Certificate{leaf}, others...))
	default:
		return o.keysPEM(keyPassword)
	}
}

// keysJKS returns all private keys of a JKS store.
func (o *loadedStore) keysJKS(keyPassword string) ([]tls.Certificate, error) {
	store, err := o.loadJKS()
	if err != nil {
		return nil, err
	}
	var keys []tls.Certificate
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		entry, err := store.GetPrivateKeyEntry(alias, []byte(cmp.Or(keyPassword, o.password)))
		if err != nil {
			return nil, &ConfigError{
				Key:    "tls.key_password",
				Reason: "cannot decrypt the key " + alias + " in the keystore",
			}
		}

		private, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
		if err != nil {
			return nil, o.configError("location", "has an unreadable key "+alias, "", err)
		}
		var chain []*x509.Certificate
		for _, raw := range entry.CertificateChain {
			certificate, err := x509.ParseCertificate(raw.Content)
			if err != nil {
				return nil, o.configError("location", "has an unreadable certificate "+alias, "", err)
			}
			chain = append(chain, certificate)
		}

		pair, err := o.pair(private, chain)
		if err != nil {
			return nil, err
		}
		keys = append(keys, pair...)
	}

	if len(keys) == 0 {
		return nil, o.configError("location", "contains no private key",
			"import the client certificate with its key", nil)
	}
	return keys, nil
}

// keysPEM returns the private key and the chain of a PEM store.
func (o *loadedStore) keysPEM(keyPassword string) ([]tls.Certificate, error) {
	text, setting := o.pemText()
	keyText := text
	keySetting := setting
	if o.store.Location == "" {
		keyText = o.store.Key.Reveal()
		keySetting = "key"
	}

	private, err := parseKey(keyText, keyPassword)
	if errors.Is(err, errKeyPassword) {
		return nil, &ConfigError{Key: "tls.key_password", Reason: err.Error()}
	}
	if err != nil {
		return nil, o.configError(keySetting, "contains no usable private key", "", err)
	}

	chain, err := parseCertificates(text)
	if err != nil {
		return nil, o.configError(setting, "contains a certificate that cannot be parsed", "", err)
	}
	return o.pair(private, chain)
}

// pair combines a key and its chain, with the leaf first. It fails if the key matches none of the certificates.
func (o *loadedStore) pair(private any, chain []*x509.Certificate) ([]tls.Certificate, error) {
	pair, err := joinPair(private, chain)
	if err != nil {
		return nil, o.configError(o.contentSetting(), err.Error(), "", nil)
	}
	return []tls.Certificate{pair}, nil
}

// joinPair finds the leaf certificate that matches the key, and appends the rest of the chain after it.
func joinPair(private any, chain []*x509.Certificate) (tls.Certificate, error) {
	signer, ok := private.(crypto.Signer)
	if !ok {
		return tls.Certificate{}, errors.New("the private key cannot be used for signing")
	}
	public, ok := signer.Public().(interface {
		Equal(other crypto.PublicKey) bool
	})
	if !ok {
		return tls.Certificate{}, errors.New("the private key has an unsupported type")
	}

	at := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return public.Equal(c.PublicKey) })
	if at < 0 {
		return tls.Certificate{}, errors.New("no certificate matches the private key")
	}
	pair := tls.Certificate{PrivateKey: private, Leaf: chain[at], Certificate: [][]byte{chain[at].Raw}}
	for i, certificate := range chain {
		if i != at {
			pair.Certificate = append(pair.Certificate, certificate.Raw)
		}
	}
	return pair, nil
}

// errKeyPassword means that the key is encrypted and its password is missing or wrong.
var errKeyPassword = errors.New("cannot decrypt the private key; the password is missing or wrong")

// block is one PEM block.
type block struct {
	label string
	der   []byte
	bad   bool // the body is not base64, or has legacy PEM encryption headers
}

// blocks returns the PEM blocks in text. It accepts more white space than encoding/pem, because a properties file often
// joins the lines of inline PEM with spaces, and Java accepts that.
func blocks(text string) []block {
	pattern := regexp.MustCompile(`-----BEGIN ([A-Z0-9 ]+)-----((?s).*?)-----END [A-Z0-9 ]+-----`)
	var out []block
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(match[2]), ""))
		out = append(out, block{label: match[1], der: der, bad: err != nil})
	}
	return out
}

// parseCertificates returns the certificates of a PEM text, in order.
func parseCertificates(text string) ([]*x509.Certificate, error) {
	var out []*x509.Certificate
	for _, b := range blocks(text) {
		if b.label != "CERTIFICATE" && b.label != "TRUSTED CERTIFICATE" {
			continue
		}
		if b.bad {
			return nil, errors.New("a PEM certificate is not valid base64")
		}
		certificate, err := x509.ParseCertificate(b.der)
		if err != nil {
			return nil, err
		}
		out = append(out, certificate)
	}
	return out, nil
}

// parseKey returns the first private key of a PEM text.
func parseKey(text, password string) (any, error) {
	for _, pemBlock := range blocks(text) {
		if !strings.HasSuffix(pemBlock.label, "PRIVATE KEY") {
			continue
		}
		if pemBlock.bad {
			return nil, errors.New("the key uses legacy PEM encryption or is not base64; convert it with openssl pkcs8 -topk8")
		}

		switch pemBlock.label {
		case "PRIVATE KEY":
			return x509.ParsePKCS8PrivateKey(pemBlock.der)
		case "RSA PRIVATE KEY":
			return x509.ParsePKCS1PrivateKey(pemBlock.der)
		case "EC PRIVATE KEY":
			return x509.ParseECPrivateKey(pemBlock.der)
		case "ENCRYPTED PRIVATE KEY":
			key, err := pkcs8.ParsePKCS8PrivateKey(pemBlock.der, []byte(password))
			if err != nil || password == "" {
				return nil, errKeyPassword
			}
			return key, nil
		}
		return nil, errors.New("the key type " + pemBlock.label + " is not supported")
	}
	return nil, errors.New("no PEM private key block found")
}

// readPair reads a certificate chain and its key from two PEM files, which may be the same.
func readPair(certFile, keyFile, password string) ([]tls.Certificate, error) {
	chainText, err := os.ReadFile(certFile)
	if err != nil {
		return nil, &ConfigError{Key: "tls.cert_file", Value: certFile, Reason: "cannot be read", Err: err}
	}
	keyText, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, &ConfigError{Key: "tls.key_file", Value: keyFile, Reason: "cannot be read", Err: err}
	}

	chain, err := parseCertificates(string(chainText))
	if err != nil || len(chain) == 0 {
		return nil, &ConfigError{
			Key:    "tls.cert_file",
			Value:  certFile,
			Reason: "contains no readable certificate",
			Err:    err,
		}
	}

	private, err := parseKey(string(keyText), password)
	if errors.Is(err, errKeyPassword) {
		return nil, &ConfigError{Key: "tls.key_password", Reason: err.Error()}
	}
	if err != nil {
		return nil, &ConfigError{Key: "tls.key_file", Value: keyFile, Reason: "contains no usable private key", Err: err}
	}

	pair, err := joinPair(private, chain)
	if err != nil {
		return nil, &ConfigError{Key: "tls.cert_file", Value: certFile, Reason: "does not match key_file", Err: err}
	}
	return []tls.Certificate{pair}, nil
}
