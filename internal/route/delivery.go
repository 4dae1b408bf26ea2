package route

// The values of route.delivery.
const (
	ExactlyOnce = "exactly-once"
	AtLeastOnce = "at-least-once"
)

// AtLeastOnceHint is the advice for a target on which exactly-once delivery is impossible.
const AtLeastOnceHint = "if the target cannot provide this, use --delivery at-least-once (route.delivery), which can store records twice"
