package cutover

import "context"

// directionPair reaches both directions of a route from one of them.
type directionPair struct {
	own       direction
	isForward bool
	// opposite returns the opposite direction, which is nil unless this process leads it, and whether it exists. It does
	// no I/O.
	opposite func() (other direction, exists bool)
	// awaitOpposite waits until the opposite direction has read its state. It fails unless this process leads it.
	awaitOpposite func(context.Context) (direction, error)
}

// directions returns the current state of both directions. It does no I/O.
func (p *directionPair) directions() directions {
	opposite, exists := p.opposite()
	both := directions{own: p.own.snapshot(), oppositeExists: exists}
	if opposite != nil {
		both.opposite = opposite.snapshot()
	}
	return both
}

// forward returns the forward direction of the route, or nil unless this process leads it.
func (p *directionPair) forward() direction {
	if p.isForward {
		return p.own
	}
	opposite, _ := p.opposite()
	return opposite
}

// publish implements listing.publish for either direction.
func (p *directionPair) publish(ctx context.Context) error {
	if forward := p.forward(); forward != nil {
		return forward.listing().publish(ctx)
	}
	return nil
}
