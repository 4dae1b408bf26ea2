package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const testRole = "arn:aws:iam::123456789012:role/mirror"

// verifyMSKToken checks a token by the rules of AWS Signature Version 4, without the SDK. The secret key of every test
// identity is canary. It returns the access key ID.
func verifyMSKToken(t *testing.T, text, region string) string {
	t.Helper()
	decoded, err := base64.RawURLEncoding.DecodeString(text)
	require.NoError(t, err)
	require.NotContains(t, string(decoded), canary)
	presigned, err := url.Parse(string(decoded))
	require.NoError(t, err)
	require.Equal(t, "kafka."+region+".amazonaws.com", presigned.Host)
	query := presigned.Query()
	require.Equal(t, "kafka-cluster:Connect", query.Get("Action"))
	require.Equal(t, "900", query.Get("X-Amz-Expires"))
	signature, date := query.Get("X-Amz-Signature"), query.Get("X-Amz-Date")
	keyID, scope, _ := strings.Cut(query.Get("X-Amz-Credential"), "/")
	require.Equal(t, date[:8]+"/"+region+"/kafka-cluster/aws4_request", scope)

	query.Del("X-Amz-Signature")
	query.Del("User-Agent")
	request := fmt.Sprintf("GET\n/\n%s\nhost:%s\n\nhost\n%x", query.Encode(), presigned.Host, sha256.Sum256(nil))
	toSign := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", date, scope, sha256.Sum256([]byte(request)))
	key := []byte("AWS4" + canary)
	for _, part := range append(strings.Split(scope, "/"), toSign) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	require.Equal(t, hex.EncodeToString(key), signature)
	return keyID
}

// fakeAWS stands in for STS, the EC2 metadata service and the container credentials endpoint. The access key ID that it
// issues describes the request.
func fakeAWS(t *testing.T) (address string, requests *atomic.Int32) {
	t.Helper()
	requests = new(atomic.Int32)
	expires := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{$}", func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		keyID := strings.Join([]string{
			r.FormValue("RoleSessionName"), r.FormValue("DurationSeconds"), r.FormValue("ExternalId"), r.FormValue("WebIdentityToken"),
		}, ":")
		fmt.Fprintf(w, `<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>%s</SecretAccessKey>
<SessionToken>session</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>`, r.FormValue("Action"), keyID, canary, expires)
	})
	mux.HandleFunc("PUT /latest/api/token", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		fmt.Fprint(w, "imds-token")
	})
	mux.HandleFunc("GET /latest/meta-data/iam/security-credentials/{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "instance") })
	credentials := func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":%q,"Token":"session","Expiration":%q}`, r.PathValue("name"), canary, expires)
	}
	mux.HandleFunc("GET /latest/meta-data/iam/security-credentials/{name}", credentials)
	mux.HandleFunc("GET /credentials/{name}", credentials)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL, requests
}

func TestAWSCredentialChain(t *testing.T) {
	address, _ := fakeAWS(t)
	keys := []string{"AWS_ACCESS_KEY_ID", "environment", "AWS_SECRET_ACCESS_KEY", canary}
	profiles := []string{"AWS_CONFIG_FILE", write(t, "[profile base]\naws_access_key_id=base\naws_secret_access_key="+canary+
		"\n[profile role]\nsource_profile=base\nrole_arn="+testRole)}
	for _, row := range []struct {
		name        string
		login       AWS
		environment []string
		keyID       string
	}{
		{"environment", AWS{}, keys, "environment"},
		{"profile before environment", AWS{Profile: "base"}, append(profiles, keys...), "base"},
		{"profile with a role", AWS{Profile: "role"}, profiles, "causeway:3600::"},
		{"role", AWS{RoleARN: testRole, ExternalID: "ext", STSRegion: "us-west-2"}, keys, "causeway:3600:ext:"},
		{"named session", AWS{RoleARN: testRole, SessionName: "mine"}, keys, "mine:3600::"},
		{"EKS service account", AWS{}, []string{"AWS_ROLE_ARN", testRole, "AWS_WEB_IDENTITY_TOKEN_FILE", write(t, "pod")}, "causeway:::pod"},
		{"container", AWS{}, []string{"AWS_CONTAINER_CREDENTIALS_FULL_URI", address + "/credentials/task"}, "task"},
		{"EC2", AWS{}, []string{"AWS_EC2_METADATA_DISABLED", "false", "AWS_EC2_METADATA_SERVICE_ENDPOINT", address}, "instance"},
	} {
		t.Run(row.name, func(t *testing.T) {
			setEnvironment(t, append([]string{"AWS_ENDPOINT_URL_STS", address, "AWS_REGION", "eu-west-1"}, row.environment...)...)
			row.login.Region = "us-east-1"
			require.Equal(t, row.keyID, verifyMSKToken(t, token(t, row.login.Source()), "us-east-1"))
		})
	}
}

func TestAWSLoginsShareOneRoleSession(t *testing.T) {
	address, requests := fakeAWS(t)
	setEnvironment(t, "AWS_ENDPOINT_URL_STS", address, "AWS_REGION", "eu-west-1", "AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", canary)
	source := AWS{RoleARN: testRole}.Source()
	for range 3 {
		verifyMSKToken(t, token(t, source), "eu-west-1")
	}
	require.EqualValues(t, 1, requests.Load())
}

func TestAWSFailures(t *testing.T) {
	setEnvironment(t)
	requireFailure(t, NoCredentials, AWS{Region: "us-east-1"}.Source())
	requireFailure(t, NoCredentials, AWS{Region: "us-east-1", Profile: "typo"}.Source())
	setEnvironment(t, "AWS_CONFIG_FILE", write(t, "[default]\ncredential_process=echo "+canary))
	requireFailure(t, NoCredentials, AWS{Region: "us-east-1"}.Source())

	setEnvironment(t, "AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", canary, "AWS_ENDPOINT_URL_STS", "http://127.0.0.1:1")
	requireFailure(t, NoCredentials, AWS{}.Source()) // no region
	login := AWS{Region: "us-east-1", RoleARN: testRole}
	requireFailure(t, IssuerUnavailable, login.Source())
	for response, want := range map[string]Problem{
		"<Code>SignatureDoesNotMatch</Code><Message>Signature expired: 20260101T000000Z is now earlier than</Message>": ClockSkew,
		"<Code>SignatureDoesNotMatch</Code><Message>x-amz-security-token:" + canary + "</Message>":                     Denied,
		"<Code>AccessDenied</Code><Message>not authorized to perform: sts:AssumeRole</Message>":                        Denied,
	} {
		sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "<ErrorResponse><Error>"+response+"</Error></ErrorResponse>", http.StatusForbidden)
		}))
		t.Cleanup(sts.Close)
		t.Setenv("AWS_ENDPOINT_URL_STS", sts.URL)
		requireFailure(t, want, login.Source())
	}
}

func TestMSKRegion(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"b-1.demo.abc123.c2.kafka.us-east-1.amazonaws.com:9098":     "us-east-1",
		"boot-abc.c1.kafka-serverless.eu-west-1.amazonaws.com:9098": "eu-west-1",
		"b-1.demo.abc123.c2.kafka.cn-north-1.amazonaws.com.cn:9098": "cn-north-1",
		"b-1.kafka.us-east-1.amazonaws.com.example.com:9098":        "",
		"mirror-0123456789abcdef.elb.us-east-1.amazonaws.com:9098":  "",
	} {
		require.Equal(t, want, MSKRegion(address), address)
	}
}
