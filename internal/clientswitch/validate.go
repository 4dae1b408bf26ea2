package clientswitch

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"

	"github.com/causeway-mirror/causeway/internal/route"
)

// The names are stored in the registry and in plans, and appear in commands. JSON escapes none of these characters, so
// the limits also hold for the stored size.
var (
	validID      = regexp.MustCompile(`^[\w:\[][\w.:\[\]%@-]{0,99}$`)
	validAddress = regexp.MustCompile(`^[\w.:\[\]%*-]{0,260}$`)
)

const maxTokenBytes = 100 // of a secret or a survey ID

// Validate returns route.ErrInvalid for a report that no gateway sends.
func (r *Report) Validate() error {
	switch {
	case !validID.MatchString(r.ID):
		return fmt.Errorf("%w: the gateway's id must be a host name with a port, of at most 100 bytes", route.ErrInvalid)
	case !validAddress.MatchString(r.Address):
		return fmt.Errorf("%w: the gateway's address must be a host with a port; check --advertise", route.ErrInvalid)
	case r.Instance == "" || max(len(r.Instance), len(r.StateSecret), len(r.SurveyID)) > maxTokenBytes:
		return fmt.Errorf("%w: instance must not be empty, and instance, state_secret and survey_id must have at most %d bytes",
			route.ErrInvalid, maxTokenBytes)
	}
	return nil
}

// SecretHash returns the hash of Report.Instance or Report.StateSecret, or "" for an empty secret. The leader keeps
// only the hash, so a reader of the API or of a backup cannot impersonate a gateway.
func SecretHash(secret string) string {
	if secret == "" {
		return ""
	}
	hash := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(hash[:12])
}
