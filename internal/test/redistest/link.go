package redistest

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	pieceBytes  = 4096
	keptPieces  = 32          // per direction of a connection; the rest stays in the kernel
	dialTimeout = time.Minute // a stopped server may take long
)

// piece is some bytes in the order of their arrival, or their end.
type piece struct {
	bytes []byte
	came  time.Time
	end   bool
}

// link is one proxied connection. In each direction a reader keeps the data, and a forwarder passes
// it on when the faults allow it. The link ends when it is cut, or when the server has closed its
// side. A server does that soon after the client's end.
type link struct {
	proxy  *Proxy
	client net.Conn
	server net.Conn // set before the goroutines that use it start
	kept   [2]chan piece
	torn   atomic.Bool   // a reply was withheld, or will be, so no later one may pass
	done   chan struct{} // closed by close
	dead   chan struct{} // closed by forget: nothing passes from then on

	mu                sync.Mutex // guards closed, forgotten, and server against close
	closed, forgotten bool
	strict            bool // forgotten, and new data is answered with a reset
}

func newLink(p *Proxy, client net.Conn) *link {
	return &link{
		proxy:  p,
		client: client,
		kept:   [2]chan piece{make(chan piece, keptPieces), make(chan piece, keptPieces)},
		done:   make(chan struct{}),
		dead:   make(chan struct{}),
	}
}

func (l *link) run() {
	var rest sync.WaitGroup
	defer rest.Wait()
	rest.Go(func() { l.read(l.client, request) })
	// A hanging proxy does not dial, because it would have to keep the result from the client.
	if !l.mayPass(request, time.Time{}) {
		return
	}
	if !l.dial() {
		l.reset()
		return
	}
	rest.Go(func() { l.read(l.server, reply) })
	rest.Go(l.forwardReplies)
	l.forwardRequests()
}

func (l *link) dial() bool {
	dialer := net.Dialer{Timeout: dialTimeout}
	server, err := dialer.DialContext(l.proxy.dialing, "tcp", l.proxy.target)
	if err != nil {
		l.proxy.history.note("server not reached: " + err.Error())
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = server.Close()
		return false
	}
	l.server = server
	return true
}

// close cuts both connections. All goroutines of the link end.
func (l *link) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	l.closed = true
	close(l.done)
	_ = l.client.Close()
	if l.server != nil {
		_ = l.server.Close()
	}
}

// forget lets nothing pass any more, and tells nobody. New data is thrown away until the client
// gives up. If strict, the link answers it with a reset.
func (l *link) forget(strict bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.forgotten {
		l.forgotten, l.strict = true, strict
		close(l.dead)
	}
}

func (l *link) isStrict() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.strict
}

func (l *link) isForgotten() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.forgotten
}

func (l *link) reset() {
	_ = l.client.(*net.TCPConn).SetLinger(0)
	l.close()
}

// read keeps the data until the connection ends. It goes on while the link hangs, if there is room:
// a client may close its side while we still have unread bytes, and these must be kept.
func (l *link) read(from net.Conn, d direction) {
	buffer := make([]byte, pieceBytes)
	for {
		n, err := from.Read(buffer)
		came := time.Now()
		if n > 0 && d == request && l.isStrict() {
			l.reset()
			return
		}
		if n > 0 && !l.keep(d, piece{bytes: bytes.Clone(buffer[:n]), came: came}) {
			return
		}
		if err != nil {
			l.keep(d, piece{came: came, end: true})
			if d == request && l.isForgotten() {
				l.close()
			}
			return
		}
	}
}

func (l *link) keep(d direction, p piece) bool {
	select {
	case l.kept[d] <- p:
		return true
	case <-l.dead:
		return true // thrown away
	case <-l.done:
		return false
	}
}

// next waits for a piece that may pass. It returns false if the link was closed.
func (l *link) next(d direction) (piece, bool) {
	select {
	case p := <-l.kept[d]:
		return p, l.mayPass(d, p.came)
	case <-l.dead:
		return piece{}, l.mayPass(d, time.Time{})
	case <-l.done:
		return piece{}, false
	}
}

// mayPass waits until data that came at the given time may pass. It returns false if the link was
// closed.
func (l *link) mayPass(d direction, came time.Time) bool {
	for {
		if l.isForgotten() {
			<-l.done
			return false
		}
		hang, delay, changed := l.proxy.look(d)
		left := time.Until(came.Add(delay))
		var due <-chan time.Time
		if !hang {
			if left <= 0 {
				return true
			}
			due = time.After(left)
		}
		select {
		case <-due:
		case <-changed:
		case <-l.dead:
		case <-l.done:
			return false
		}
	}
}

func (l *link) forwardRequests() {
	for {
		p, ok := l.next(request)
		if !ok {
			return
		}
		if p.end {
			// Only in this direction: the server must still execute and answer earlier requests.
			_ = l.server.(*net.TCPConn).CloseWrite()
			return
		}
		switch l.proxy.nextCut() {
		case cutBefore:
			l.close()
			return
		case cutAfter: // the server hangs up when it has executed all that it has got, and that ends the link
			l.torn.Store(true)
			_, _ = l.server.Write(p.bytes)
			_ = l.server.(*net.TCPConn).CloseWrite()
			return
		}
		if _, err := l.server.Write(p.bytes); err != nil { // the other direction sees the same error and ends the link
			return
		}
	}
}

// forwardReplies ends the link when the server's side ends. It goes on if only the client is gone,
// because earlier requests may still be on their way to the server.
func (l *link) forwardReplies() {
	defer l.close()
	for gone := false; ; {
		p, ok := l.next(reply)
		if !ok || p.end {
			return
		}
		if l.proxy.dropping() {
			l.torn.Store(true)
		}
		if !l.torn.Load() && !gone {
			_, err := l.client.Write(p.bytes)
			gone = err != nil
		}
	}
}
