package zkconn

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAddress(t *testing.T) {
	t.Parallel()
	tests := []struct {
		address string
		servers []string
		chroot  string
		invalid bool
	}{
		{address: "zk1", servers: []string{"zk1:2181"}},
		{address: "zk1:2182,zk2", servers: []string{"zk1:2182", "zk2:2181"}},
		{address: " zk1:1 , zk2:2/kafka/a", servers: []string{"zk1:1", "zk2:2"}, chroot: "/kafka/a"},
		{address: "zk1:1/kafka/", servers: []string{"zk1:1"}, chroot: "/kafka"},
		{address: "zk1:1/", servers: []string{"zk1:1"}},
		{address: "[::1]:1,[::1]", servers: []string{"[::1]:1", "[::1]:2181"}},
		{address: "", invalid: true},
		{address: "zk1,", invalid: true},
		{address: ":2181", invalid: true},
		{address: "/kafka", invalid: true},
		{address: "zk1,,zk2", invalid: true},
		{address: "zk1/a//b", invalid: true},
		{address: "zk1/a/../b", invalid: true},
	}
	for _, test := range tests {
		t.Run(test.address, func(t *testing.T) {
			t.Parallel()
			err := ValidateAddress(test.address)
			if test.invalid {
				require.ErrorContains(t, err, test.address)
				return
			}
			require.NoError(t, err)
			servers, chroot := SplitAddress(test.address)
			require.Equal(t, test.servers, servers)
			require.Equal(t, test.chroot, chroot)
		})
	}
}
