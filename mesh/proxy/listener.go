package proxy

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"go.uber.org/zap"

	"consul.internal/internal/sleep"
)

// listener is an address that the proxy should listen on. Proxy.setup guards it.
type listener struct {
	address
	fallback      string      // optional address to use if the primary one is not local to this machine
	mode          os.FileMode // Unix socket permissions; 0 leaves them to the umask
	service, role string      // used in log and error messages
	serve         func(*link)
	usage         *usage // the sidecar's usage; read only if role is Inbound

	socket *socket // nil while not listening
	err    error   // error from the last attempt to listen
}

// socket is an open net.Listener. It survives a sidecar update that keeps the same address.
type socket struct {
	net.Listener
	owner atomic.Pointer[listener]
}

// handOver transfers l's socket to next if their address and mode match, and reports whether it did.
func (l *listener) handOver(next *listener) bool {
	if l.socket == nil || l.address != next.address || l.mode != next.mode {
		return false
	}
	next.socket, l.socket = l.socket, nil
	next.socket.owner.Store(next)
	return true
}

func (l *listener) close() {
	if l != nil && l.socket != nil {
		_ = l.socket.Close()
		l.socket = nil
	}
}

// listen opens l's socket. It does nothing if l is nil or already open.
func (p *Proxy) listen(l *listener) {
	if l == nil || l.socket != nil || p.life.Err() != nil || p.retired.Load() || (l.role == Inbound && (p.draining.Load() || l.usage.unfit)) {
		return
	}
	opened, err := p.open(l)
	if err != nil && l.err == nil {
		p.deps.Log.Error("the proxy cannot listen; retrying until the address is free",
			zap.String("service", l.service), zap.String("for", l.role), zap.Error(err))
	}
	l.err = err
	if err != nil {
		return
	}
	p.expectCallers(l, opened)
	s := &socket{Listener: opened}
	s.owner.Store(l)
	l.socket = s
	p.accepting.Add(1)
	p.wg.Go(func() {
		defer p.accepting.Add(-1)
		p.accept(s)
	})
}

func (p *Proxy) open(l *listener) (net.Listener, error) {
	if inherited := p.inherit(l); inherited != nil {
		return inherited, nil
	}
	if l.network == "unix" {
		return listenUnix(l.at, l.mode)
	}
	lc := net.ListenConfig{KeepAlive: -1} // link.inspect enables keepalives later
	lc.SetMultipathTCP(false)
	opened, err := lc.Listen(p.life, l.network, l.at)
	if errors.Is(err, syscall.EADDRNOTAVAIL) && l.fallback != "" {
		return lc.Listen(p.life, l.network, l.fallback)
	}
	return opened, err
}

// unixListener holds its socket's directory open. The directory may belong to another user, who
// must not be able to use a symlink to redirect the chmod or unlink to a different file.
type unixListener struct {
	*net.UnixListener
	dir  *os.Root
	name string
}

// listenUnix listens on a Unix socket. It replaces a stale socket at path, but no other file.
func listenUnix(path string, mode os.FileMode) (_ net.Listener, err error) {
	l := unixListener{name: filepath.Base(path)}
	if l.dir, err = os.OpenRoot(filepath.Dir(path)); err != nil {
		return nil, err
	}
	if info, missing := l.dir.Lstat(l.name); missing == nil {
		err = fmt.Errorf("%s: %w", path, syscall.EADDRINUSE)
		if info.Mode().Type() == os.ModeSocket && refuses(path) {
			err = l.dir.Remove(l.name)
		}
	}
	if err == nil {
		l.UnixListener, err = net.ListenUnix("unix", &net.UnixAddr{Name: path})
	}
	if err != nil {
		return nil, errors.Join(err, l.dir.Close())
	}
	l.SetUnlinkOnClose(false)
	if mode != 0 {
		if err := l.dir.Chmod(l.name, mode); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}
	return l, nil
}

func (l unixListener) Close() error {
	return errors.Join(l.dir.Remove(l.name), l.dir.Close(), l.UnixListener.Close())
}

func refuses(path string) bool {
	c, err := net.Dial("unix", path)
	if err == nil {
		_ = c.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

func (p *Proxy) accept(s *socket) {
	for {
		c, err := s.Accept()
		owner := s.owner.Load()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		var l *link
		if err == nil {
			l, err = p.newLink(c.(stream))
		} else {
			sleep.For(p.life, retryPause) // probably out of file descriptors
		}
		switch {
		case err == nil:
			p.run(func() { owner.serve(l) })
		case p.life.Err() != nil:
			return
		case owner.role == Inbound:
			p.traffic.fail(Pair{Inbound, unknown, owner.service}, refuse(reasonLimit, "%w", err))
		default:
			p.traffic.fail(Pair{Outbound, unknown, unknown}, refuse(reasonLimit, "%s: %w", owner.role, err))
		}
	}
}
