package api

import (
	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// GatewayList is the response of GET /api/v1/gateways.
type GatewayList struct {
	Gateways []clientswitch.Gateway `json:"gateways"`
}
