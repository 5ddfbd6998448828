//go:build !portable

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"consul.internal/configs"
	"consul.internal/internal/sleep"
)

// "systemctl reload" must learn the result of a reload without a token, and a signal carries no answer. So an agent under
// systemd listens on an abstract Unix socket that is named after its process ID. A connection asks for a reload, and gets a
// reloadReply. Anyone can connect to such a socket or claim its name, so each side asks the kernel who the other is. The
// agent serves root and its own user, which can send it SIGHUP anyway.

const (
	// reloadTimeout is how long "consul reload -pid" waits. It is shorter than TimeoutStartSec, which also bounds ExecReload.
	reloadTimeout = 170 * time.Second
	// acceptPause is the pause after a failure to accept a connection, as when the process has too many open files.
	acceptPause = 100 * time.Millisecond
)

type reloadReply struct{ Error string }

func reloadSocket(pid int) *net.UnixAddr {
	return &net.UnixAddr{Net: "unix", Name: fmt.Sprintf("@consul-reload-%d", pid)}
}

// listenForReloads passes each request to the channel "asked" until stop is called. Each request is a channel that receives the result.
func listenForReloads(asked chan<- chan<- error, log *zap.Logger) (stop func()) {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return func() {}
	}
	l, err := net.ListenUnix("unix", reloadSocket(os.Getpid()))
	if err != nil {
		log.Warn(`could not open the reload socket, so "systemctl reload" notices only invalid files; restart the agent`, zap.Error(err))
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			if conn, err := l.AcceptUnix(); err == nil {
				serveReload(ctx, conn, asked)
			} else if !sleep.For(ctx, acceptPause) {
				return
			}
		}
	})
	return func() {
		cancel()
		_ = l.Close() // a listener has nothing to flush
		wg.Wait()
	}
}

func serveReload(ctx context.Context, conn *net.UnixConn, asked chan<- chan<- error) {
	defer conn.Close()
	var reply reloadReply
	if err := awaitReload(ctx, conn, asked); err != nil {
		reply.Error = err.Error()
	}
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second)) // a failure shows in the write
	_ = json.NewEncoder(conn).Encode(reply)                // the caller may have given up
}

func awaitReload(ctx context.Context, conn *net.UnixConn, asked chan<- chan<- error) error {
	if peer, err := peerOf(conn); err != nil || (peer.Uid != 0 && int(peer.Uid) != os.Geteuid()) {
		return errors.New("only root and the agent's user may reload it this way: use sudo")
	}
	result := make(chan error, 1)
	for {
		select {
		case asked <- result:
			asked = nil
		case err := <-result:
			return err
		case <-ctx.Done():
			return errors.New("the agent has stopped")
		}
	}
}

func peerOf(conn *net.UnixConn) (peer *unix.Ucred, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	closed := raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	return peer, errors.Join(closed, err)
}

// reloadProcess reloads the agent with the process ID, and returns the error of that reload.
func reloadProcess(pid int) error {
	conn, err := net.DialUnix("unix", nil, reloadSocket(pid))
	if err != nil {
		return reloadBySignal(pid)
	}
	defer conn.Close()
	if peer, err := peerOf(conn); err != nil || int(peer.Pid) != pid {
		return reloadBySignal(pid)
	}
	var reply reloadReply
	_ = conn.SetReadDeadline(time.Now().Add(reloadTimeout)) // a failure shows in the read
	if err := json.NewDecoder(conn).Decode(&reply); err != nil {
		return fmt.Errorf("the agent did not report the result (%w): read its log", err)
	}
	if reply.Error != "" {
		return errors.New(reply.Error)
	}
	return nil
}

// reloadBySignal reloads an agent that has no reload socket, such as one that runs an earlier release during an upgrade.
// That agent reports no result, so this process reads the same files with the same flags.
func reloadBySignal(pid int) error {
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	args := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
	if err != nil || len(args) < 2 || args[1] != "agent" {
		return fmt.Errorf(`process %d is not a running "consul agent": check -pid`, pid)
	}
	if err := syscall.Kill(pid, syscall.SIGHUP); err != nil {
		return fmt.Errorf("could not signal process %d (%w): use sudo", pid, err)
	}
	_ = os.Chdir(fmt.Sprintf("/proc/%d/cwd", pid)) // only relative paths need it, and the error of Load would name them
	_, _, err = configs.Load(args[2:], configs.SystemHost())
	return err
}
