package auth

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"cloud.google.com/go/compute/metadata"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"
)

const googleScope = "https://www.googleapis.com/auth/cloud-platform"

// Google describes a login to Google Cloud Managed Service for Apache Kafka with Application Default Credentials.
type Google struct {
	// Principal is the identity that the token names. The default is GOOGLE_MANAGED_KAFKA_AUTH_PRINCIPAL, or else the
	// email address of the service account.
	Principal string
}

// googleIdentity is an access token and its owner.
type googleIdentity struct {
	accessToken string
	expires     time.Time
	email       string // empty if the credentials do not name a service account
}

// Source returns a new TokenSource.
func (g Google) Source() TokenSource { return newTokenCache(g.fetch) }

// fetch gets an access token and wraps it in the format that the brokers expect: a JWT whose signature is the token.
func (g Google) fetch(ctx context.Context) (string, time.Time, error) {
	find := googleFromMetadata
	if hasGoogleCredentialsFile() {
		find = googleFromFile
	}
	identity, err := find(ctx)
	if err != nil {
		return "", time.Time{}, err
	}

	principal := cmp.Or(g.Principal, os.Getenv("GOOGLE_MANAGED_KAFKA_AUTH_PRINCIPAL"), identity.email)
	if principal == "" {
		return "", time.Time{}, &Error{
			Problem: NoCredentials,
			Reason:  "the Google credentials do not name a service account",
			Fix:     "set sasl.principal",
		}
	}

	claims, err := json.Marshal(map[string]any{
		"iss":   "Google",
		"sub":   principal,
		"scope": "kafka",
		"iat":   time.Now().Unix(),
		"exp":   identity.expires.Unix(),
	})
	if err != nil {
		return "", time.Time{}, fmt.Errorf("marshal claims: %w", err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	header := []byte(`{"typ":"JWT","alg":"GOOG_OAUTH2_TOKEN"}`)
	return encode(header) + "." + encode(claims) + "." + encode([]byte(identity.accessToken)), identity.expires, nil
}

// hasGoogleCredentialsFile reports whether the default credentials come from a file.
func hasGoogleCredentialsFile() bool {
	home, _ := os.UserHomeDir() // without a home directory, the file is not found
	_, err := os.Stat(filepath.Join(home, ".config", "gcloud", "application_default_credentials.json"))
	return err == nil || os.Getenv("GOOGLE_APPLICATION_CREDENTIALS") != ""
}

// googleFromFile uses a service account key, a workload identity federation file or the login of gcloud.
func googleFromFile(ctx context.Context) (googleIdentity, error) {
	issuer := newIssuerClient(nil)
	found, err := google.FindDefaultCredentials(context.WithValue(ctx, oauth2.HTTPClient, issuer.client()), googleScope)
	if err != nil {
		// The library's error is not shown. It quotes the variable, to which users assign the key itself by mistake.
		return googleIdentity{}, &Error{
			Problem: NoCredentials,
			Reason:  "the Google credentials file is missing or invalid",
			Fix:     "set GOOGLE_APPLICATION_CREDENTIALS to the path of a readable JSON credentials file",
		}
	}

	token, err := found.TokenSource.Token()
	if err != nil {
		return googleIdentity{}, issuer.failure("cannot get a Google access token", err,
			"check that the key or the workload identity provider of the credentials file is still valid")
	}
	var file struct {
		Email       string `json:"client_email"`
		Impersonate string `json:"service_account_impersonation_url"` // ends with /EMAIL:generateAccessToken
	}
	_ = json.Unmarshal(found.JSON, &file) // the library has already parsed the file
	if email, ok := strings.CutSuffix(path.Base(file.Impersonate), ":generateAccessToken"); ok {
		file.Email = email
	}
	return googleIdentity{token.AccessToken, token.Expiry, file.Email}, nil
}

// googleFromMetadata uses the identity of the GKE pod, Cloud Run service or VM. It does not use FindDefaultCredentials,
// which probes the metadata server only once per process. That probe can fail in the first seconds of a pod.
func googleFromMetadata(ctx context.Context) (googleIdentity, error) {
	issuer := newMetadataClient()
	client := metadata.NewClient(issuer.client())
	failure := func(err error) *Error {
		const fix = "give the pod or VM a service account, or set GOOGLE_APPLICATION_CREDENTIALS"
		if issuer.rejection == nil {
			return &Error{
				Problem: NoCredentials,
				Reason:  "no Google credentials found in a file or on the metadata server: " + describe(err),
				Fix:     fix,
			}
		}
		return issuer.failure("cannot get a Google access token from the metadata server", err, fix)
	}

	requested := time.Now()
	response, err := client.GetWithContext(ctx, "instance/service-accounts/default/token")
	if err != nil {
		return googleIdentity{}, failure(err)
	}
	var identity googleIdentity
	if identity.accessToken, identity.expires, err = parseToken(strings.NewReader(response), requested); err != nil {
		return googleIdentity{}, failure(err)
	}
	if identity.email, err = client.EmailWithContext(ctx, "default"); err != nil {
		return googleIdentity{}, failure(err)
	}
	return identity, nil
}
