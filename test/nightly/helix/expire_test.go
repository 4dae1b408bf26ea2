package helix_test

import (
	"encoding/binary"
	"io"
	"net"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// session is the ZooKeeper session timeout. It is so long that a busy machine cannot make a session expire.
const session = time.Minute

// expire ends the session that owns an ephemeral znode, as its timeout would. It attaches to the session and closes it.
func (l *testEnv) expire(parts ...string) {
	l.Helper()
	_, stat := l.tree.stat(parts...)
	require.NotZero(l, stat.EphemeralOwner)
	conn, err := net.Dial("tcp", l.addr)
	require.NoError(l, err)
	defer conn.Close()
	require.NoError(l, conn.SetDeadline(time.Now().Add(testkit.Timeout)))
	call := func(request any) {
		require.NoError(l, binary.Write(conn, binary.BigEndian, int32(binary.Size(request))))
		require.NoError(l, binary.Write(conn, binary.BigEndian, request))
		var size int32
		require.NoError(l, binary.Read(conn, binary.BigEndian, &size))
		_, err := io.CopyN(io.Discard, conn, int64(size))
		require.NoError(l, err)
	}

	type connectRequest struct {
		Protocol     int32
		LastZxid     int64
		TimeoutMs    int32
		Session      int64
		PasswordSize int32
		Password     [16]byte
	}
	id := stat.EphemeralOwner
	call(connectRequest{TimeoutMs: int32(session.Milliseconds()), Session: id, PasswordSize: 16, Password: password(id)})
	const xid, closeSession = 1, -11
	call([]int32{xid, closeSession})
}

// password returns the password of a session. ZooKeeperServer.generatePasswd takes it from a java.util.Random whose seed
// is the session ID, combined with a constant.
func password(id int64) (bytes [16]byte) {
	const secret, multiplier, increment, mask = 0xB3415C00, 0x5DEECE66D, 0xB, 1<<48 - 1
	seed := (uint64(id) ^ secret ^ multiplier) & mask
	for i := 0; i < len(bytes); i += 4 {
		seed = (seed*multiplier + increment) & mask
		binary.LittleEndian.PutUint32(bytes[i:], uint32(seed>>16))
	}
	return bytes
}
