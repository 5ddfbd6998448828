package command

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"syscall"
	"time"

	"consul.internal/internal/loopback"
	"consul.internal/mesh/caller"
)

// acceptTimeout is how long the agent may take to accept a connection.
const acceptTimeout = 10 * time.Second

// OwnAgentTransport returns the transport for a token that a command has picked up by itself. Any user can listen at the port of a stopped
// agent, so the transport uses only connections that root, the command's user or the owner of one of agentDirs has accepted. Errors call
// the token by the given name. Systems other than Linux cannot tell who has accepted a connection, and use each one.
func OwnAgentTransport(token string, agentDirs ...string) *http.Transport {
	return &http.Transport{
		IdleConnTimeout: time.Minute,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, acceptTimeout)
			defer cancel()
			c, err := loopback.Dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			uid, err := caller.Acceptor(ctx, c)
			switch {
			case errors.Is(err, errors.ErrUnsupported), err == nil && mayRunAgent(uid, agentDirs):
				return c, nil
			case err == nil:
				err = &net.OpError{Op: "dial", Net: network, Addr: c.RemoteAddr(),
					Err: fmt.Errorf("the program there belongs to user %d, so it did not get %s", uid, token)}
			default:
				err = fmt.Errorf("did not send %s, because the user of the program at %s is unknown: %w; "+
					"if that is the agent, give the command -http-addr and -token-file", token, addr, err)
			}
			_ = c.Close() // nothing was sent
			return nil, err
		},
	}
}

// mayRunAgent reports whether uid is root, the command's user, or the owner of one of dirs.
func mayRunAgent(uid uint32, dirs []string) bool {
	return uid == 0 || int(uid) == os.Geteuid() || slices.ContainsFunc(dirs, func(dir string) bool {
		info, err := os.Stat(dir)
		return err == nil && info.Sys().(*syscall.Stat_t).Uid == uid
	})
}
