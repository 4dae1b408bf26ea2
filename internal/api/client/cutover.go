package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/route"
)

const cutoversPath = "/api/v1/cutovers"

// StartCutover starts a promote, a failover or a failback, and returns its plan without waiting. If the same cutover is
// running or done, it returns that plan. A refusal is an *Error with status 409 whose code is a failover.Code. A dry
// run is never refused; its plan lists the blockers.
func (c *Client) StartCutover(ctx context.Context, req failover.Request) (plan failover.Plan, err error) {
	err = c.Send(ctx, http.MethodPost, cutoversPath, req, &plan)
	return plan, err
}

// Cutover returns the progress or the report of a plan.
func (c *Client) Cutover(ctx context.Context, id string) (plan failover.Plan, err error) {
	err = c.Get(ctx, cutoversPath+"/"+url.PathEscape(id), nil, &plan)
	return plan, err
}

// CancelCutover cancels a plan that has changed nothing yet. Otherwise the error has status 409.
func (c *Client) CancelCutover(ctx context.Context, id string) (plan failover.Plan, err error) {
	err = c.Send(ctx, http.MethodPost, cutoversPath+"/"+url.PathEscape(id)+"/cancel", nil, &plan)
	return plan, err
}

// Cutovers lists the stored plans, oldest first, without their partitions and groups.
func (c *Client) Cutovers(ctx context.Context) ([]failover.Plan, error) {
	return All[failover.Plan](ctx, c, cutoversPath, nil)
}

// Promotions lists the promoted topics.
func (c *Client) Promotions(ctx context.Context) ([]failover.Promotion, error) {
	return All[failover.Promotion](ctx, c, "/api/v1/promotions", nil)
}

// Readiness describes what a failover would leave behind. topics holds patterns; none means the whole route.
func (c *Client) Readiness(ctx context.Context, topics []string) (r failover.Readiness, err error) {
	err = c.Get(ctx, "/api/v1/readiness", url.Values{"topics": topics}, &r)
	return r, err
}

// Stranded calls each with every page of the stranded tail of a promoted partition, in order.
func (c *Client) Stranded(ctx context.Context, p route.Partition, each func(failover.StrandedPage) error) error {
	path := "/api/v1/promotions/" + url.PathEscape(p.Topic) + "/partitions/" + strconv.Itoa(int(p.Partition)) + "/stranded"
	for query := ""; ; {
		var page failover.StrandedPage
		if err := c.Send(ctx, http.MethodPost, path+query, nil, &page); err != nil {
			return err
		}
		if err := each(page); err != nil || page.Next < 0 {
			return err
		}
		query = "?offset=" + strconv.FormatInt(int64(page.Next), 10)
	}
}
