package auth

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-msk-iam-sasl-signer-go/signer"
	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"
)

const (
	// defaultSessionName is the name of a role session. The name is part of the principal, and a broker rejects a
	// re-authentication that changes the principal. The SDK's default name differs for each renewal.
	defaultSessionName = "causeway"
	// roleDuration is the longest role session that every role allows. With the SDK's default of 15 minutes, brokers
	// reject a login near the end of the session with "Session too short".
	roleDuration = time.Hour
	// staticKeyLifetime is how long access keys without an expiry time are cached.
	staticKeyLifetime = 15 * time.Minute
)

// mskHost matches the address of a provisioned or serverless MSK broker, and captures the region.
var mskHost = regexp.MustCompile(`\.kafka(?:-serverless)?\.([a-z0-9-]+)\.amazonaws\.com(?:\.cn)?(?::\d+)?$`)

// MSKRegion returns the AWS region in the address of an MSK broker, or "" for any other address.
func MSKRegion(address string) string {
	if match := mskHost.FindStringSubmatch(strings.ToLower(address)); match != nil {
		return match[1]
	}
	return ""
}

// AWS describes a login to Amazon MSK with IAM. The credentials come from the AWS SDK's default chain. All fields are
// optional.
type AWS struct {
	// Region is the region of the cluster. The default comes from the environment or the profile.
	Region string
	// Profile is a profile in the shared configuration files.
	Profile string
	// RoleARN is a role to assume with the credentials of the chain.
	RoleARN, SessionName, ExternalID string
	// STSRegion is the region of the STS endpoint. The default is Region.
	STSRegion string
}

// awsIdentity is everything that is needed to sign a token.
type awsIdentity struct {
	credentials aws.Credentials
	region      string
}

// awsSource caches the credentials instead of the token. A token is valid for only 15 minutes, and signing it needs no
// request, so an outage of STS has no effect until the credentials expire.
type awsSource struct{ cache[awsIdentity] }

// Source returns a new TokenSource. Its tokens are presigned kafka-cluster:Connect requests.
func (a AWS) Source() TokenSource { return &awsSource{cache[awsIdentity]{fetch: a.fetch}} }

// Token implements TokenSource.
func (s *awsSource) Token(ctx context.Context) (string, error) {
	identity, err := s.get(ctx)
	if err != nil {
		return "", err
	}
	provider := credentials.StaticCredentialsProvider{Value: identity.credentials}
	token, _, err := signer.GenerateAuthTokenFromCredentialsProvider(ctx, identity.region, provider)
	if err != nil {
		return "", explainAWS(err)
	}
	return token, nil
}

// fetch runs the credential chain. It loads the SDK's configuration each time, so that the SDK's own cache cannot return
// credentials that are about to expire.
func (a AWS) fetch(ctx context.Context) (awsIdentity, time.Time, error) {
	cfg, err := a.load(ctx)
	if err != nil {
		return awsIdentity{}, time.Time{}, &Error{
			Problem: NoCredentials,
			Reason:  "cannot load the AWS configuration: " + describe(err),
			Fix:     "check sasl.profile and the AWS environment variables",
		}
	}

	region := cmp.Or(a.Region, cfg.Region)
	if region == "" {
		return awsIdentity{}, time.Time{}, &Error{
			Problem: NoCredentials,
			Reason:  "the AWS region of the cluster is not known",
			Fix:     "set sasl.region",
		}
	}

	provider := cfg.Credentials
	if a.RoleARN != "" {
		provider = stscreds.NewAssumeRoleProvider(sts.NewFromConfig(cfg), a.RoleARN, func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(a.SessionName, defaultSessionName)
			o.Duration = roleDuration
			if a.ExternalID != "" {
				o.ExternalID = &a.ExternalID
			}
		})
	}

	found, err := provider.Retrieve(ctx)
	if err != nil {
		return awsIdentity{}, time.Time{}, explainAWS(err)
	}
	if !found.CanExpire {
		found.Expires = time.Now().Add(staticKeyLifetime)
	}
	return awsIdentity{found, region}, found.Expires, nil
}

// load reads the environment and the shared configuration files.
func (a AWS) load(ctx context.Context) (aws.Config, error) {
	client := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.DisableKeepAlives = true })
	return config.LoadDefaultConfig(ctx,
		config.WithRegion(cmp.Or(a.STSRegion, a.Region)),
		config.WithSharedConfigProfile(a.Profile),
		config.WithHTTPClient(client),
		config.WithLogger(logging.Nop{}),
		config.WithRetryMaxAttempts(1), // the cache retries
		config.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, a.SessionName, defaultSessionName)
			o.Duration = cmp.Or(o.Duration, roleDuration)
		}),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, a.SessionName, defaultSessionName)
		}),
	)
}

// explainAWS converts an error of the credential chain. It omits the output of a credential process and most messages
// of STS, because they can contain credentials.
func explainAWS(err error) *Error {
	const operation = "cannot get AWS credentials: "
	if _, ok := errors.AsType[*processcreds.ProviderError](err); ok {
		return &Error{
			Problem: NoCredentials,
			Reason:  operation + "the credential_process of the profile failed",
			Fix:     "run that command to see its error",
		}
	}

	// The last step of the chain; the SDK has no error type for it.
	if strings.Contains(err.Error(), "no EC2 IMDS role found") {
		return &Error{
			Problem: NoCredentials,
			Reason:  "no AWS credentials found in the environment, the shared files, the container or the EC2 instance",
			Fix:     "give the pod, task or instance an IAM role, or set sasl.profile or AWS_ACCESS_KEY_ID",
		}
	}

	api, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		return &Error{
			Problem: IssuerUnavailable,
			Reason:  operation + describe(err),
			Fix:     "check sasl.region, the AWS environment variables and the network",
		}
	}

	code := api.ErrorCode()
	message := api.ErrorMessage()
	switch {
	case code == "RequestExpired", strings.HasPrefix(message, "Signature expired"),
		strings.HasPrefix(message, "Signature not yet current"):
		return &Error{ClockSkew, operation + code + ": the clocks of this host and of AWS differ too much", fixClock}
	case code == "AccessDenied":
		return &Error{
			Problem: Denied,
			Reason:  operation + code + ": " + message,
			Fix:     "check the role's ARN and trust policy, and sasl.external_id",
		}
	case code == "RegionDisabledException":
		return &Error{
			Problem: Denied,
			Reason:  operation + code,
			Fix:     "check sasl.region, or set sasl.sts_region to a region in which STS is active",
		}
	}
	return &Error{Denied, operation + code, "check that the access key or the web identity token is valid"}
}
