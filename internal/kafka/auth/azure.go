package auth

import (
	"cmp"
	"context"
	"crypto/x509"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/AzureAD/microsoft-authentication-library-for-go/apps/managedidentity"
)

// Azure describes a login with a Microsoft Entra workload identity or a managed identity.
type Azure struct {
	// ClientID and TenantID select the identity. The defaults are AZURE_CLIENT_ID and AZURE_TENANT_ID.
	ClientID, TenantID string
	// Scope is the scope of the token, such as https://NAMESPACE.servicebus.windows.net/.default.
	Scope string
	// Roots returns the CA certificates that verify Microsoft Entra ID.
	Roots func() (*x509.CertPool, error)
}

// Source returns a new TokenSource. It uses the workload identity if AZURE_FEDERATED_TOKEN_FILE is set, and the managed
// identity of the host otherwise.
func (a Azure) Source() TokenSource {
	a.ClientID = cmp.Or(a.ClientID, os.Getenv("AZURE_CLIENT_ID"))
	a.TenantID = cmp.Or(a.TenantID, os.Getenv("AZURE_TENANT_ID"))
	if os.Getenv("AZURE_FEDERATED_TOKEN_FILE") != "" {
		return newTokenCache(a.workloadIdentity)
	}
	return newTokenCache(a.managedIdentity)
}

// workloadIdentity sends the pod's service account token to Microsoft Entra ID as a client assertion.
func (a Azure) workloadIdentity(ctx context.Context) (string, time.Time, error) {
	if a.ClientID == "" || a.TenantID == "" {
		return "", time.Time{}, &Error{
			Problem: NoCredentials,
			Reason:  "the Azure workload identity has no client ID or no tenant ID",
			Fix: "annotate the service account with azure.workload.identity/client-id, " +
				"or set sasl.client_id and sasl.tenant_id",
		}
	}

	authority := cmp.Or(os.Getenv("AZURE_AUTHORITY_HOST"), "https://login.microsoftonline.com")
	return Endpoint{
		URL:      strings.TrimSuffix(authority, "/") + "/" + url.PathEscape(a.TenantID) + "/oauth2/v2.0/token",
		ClientID: a.ClientID,
		Scope:    a.Scope,
		Roots:    a.Roots,
		Assertion: func() (string, error) {
			text, err := os.ReadFile(os.Getenv("AZURE_FEDERATED_TOKEN_FILE")) //nolint:gosec // the operator names the file
			return strings.TrimSpace(string(text)), err
		},
	}.fetch(ctx,
		"check the client ID, sasl.scope, and that a federated credential of the identity names this service account")
}

// managedIdentity gets a token from the identity service of the VM, App Service or container app.
func (a Azure) managedIdentity(ctx context.Context) (string, time.Time, error) {
	const fix = "on Kubernetes, label the pod with azure.workload.identity/use=true; elsewhere, assign a managed identity " +
		"to the host and check sasl.client_id and sasl.scope"
	id := managedidentity.SystemAssigned()
	if a.ClientID != "" {
		id = managedidentity.UserAssignedClientID(a.ClientID)
	}

	issuer := newMetadataClient()
	failed := func(err error) error {
		if issuer.rejection != nil {
			return issuer.failure("cannot get a token for the Azure managed identity", err, fix)
		}
		return &Error{
			Problem: NoCredentials,
			Reason:  "no Azure workload identity or managed identity found: " + describe(err),
			Fix:     fix,
		}
	}

	client, err := managedidentity.New(id, managedidentity.WithHTTPClient(issuer.client()),
		managedidentity.WithRetryPolicyDisabled())
	if err != nil {
		return "", time.Time{}, failed(err)
	}
	result, err := client.AcquireToken(ctx, a.Scope)
	if err != nil {
		return "", time.Time{}, failed(err)
	}
	return result.AccessToken, result.ExpiresOn, nil
}
