package controller

import (
	"context"
	"errors"

	"github.com/causeway-mirror/causeway/controller/failover"
)

// reverseRoutes implements failover.Routes for a deployment with one route.
type reverseRoutes struct{ settings *settings }

var errOneRoute = errors.New("the deployment can have only one route")

// Choose implements failover.Routes.
func (reverseRoutes) Choose(string, map[string]string) (string, error) { return "", errOneRoute }

// Prepare implements failover.Routes.
func (reverseRoutes) Prepare(context.Context, string, map[string]string) error { return errOneRoute }

// Manager implements failover.Routes.
func (reverseRoutes) Manager(string) *failover.Manager { return nil }
