package kfaketest

import (
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Logins are the SASL/PLAIN passwords of a cluster. kfake's own passwords cannot change, and it closes the connection where
// Kafka responds with SASL_AUTHENTICATION_FAILED.
type Logins struct {
	passwords sync.Map // by user
}

// CheckLogins makes a cluster without kfake.EnableSASL check each login. Clients that do not log in still have access.
func CheckLogins(cluster *kfake.Cluster) *Logins {
	logins := &Logins{}
	cluster.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
		request, ok := req.(*kmsg.SASLAuthenticateRequest)
		if !ok {
			return nil, nil, false
		}
		cluster.KeepControl()

		response := kmsg.NewPtrSASLAuthenticateResponse()
		response.Version = request.Version
		if !logins.accepts(string(request.SASLAuthBytes)) {
			response.ErrorCode = kerr.SaslAuthenticationFailed.Code
			response.ErrorMessage = new("Authentication failed: Invalid username or password")
		}
		return response, nil, true
	})
	return logins
}

// Set creates a user, or changes its password. Open connections stay open, as on Kafka.
func (l *Logins) Set(user, password string) { l.passwords.Store(user, password) }

// accepts checks a message of RFC 4616.
func (l *Logins) accepts(message string) bool {
	_, credentials, _ := strings.Cut(message, "\x00")
	user, password, _ := strings.Cut(credentials, "\x00")
	stored, _ := l.passwords.Load(user)
	return stored == password
}
