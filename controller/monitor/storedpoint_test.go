package monitor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

func TestInheritedPointEndsWhenAReloadSelectsAnExistingTopic(t *testing.T) {
	t.Parallel()
	term := &controller.Term{}
	assigned := &coordination.State{}
	stored := storedPoint{At: time.Unix(1, 0), Assignment: digestOf(assigned)}
	var keeper pointKeeper
	keeper.begin(term, stored)

	require.Equal(t, stored.At, keeper.follow(term, assigned, &controller.Listing{}))
	require.Zero(t, keeper.follow(term, assigned, &controller.Listing{Widened: true}))
}
