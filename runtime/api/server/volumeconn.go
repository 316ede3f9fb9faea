package server

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strings"

	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// serveConns accepts connections for the data of volumes, which goes beside the calls. Whoever may call Fetch may open one.
func (m *movesServer) serveConns(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		volume, fetches := strings.CutPrefix(r.URL.Path, rpc.FetchPath)
		word, brings := strings.CutPrefix(r.URL.Path, rpc.PushPath)
		if !fetches && !brings {
			h.ServeHTTP(w, r)
			return
		}
		who := m.callers.ofRequest(r)
		who.Machine = machineID(metadata.NewIncomingContext(r.Context(), metadata.Pairs(rpc.MachineHeader, r.Header.Get(rpc.MachineHeader))))
		if err := m.callers.access.Authorize(r.Context(), who, rpc.Moves_Fetch_FullMethodName); err != nil {
			writeError(w, err)
			return
		}
		if brings {
			m.acceptPushed(w, r, who, word)
			return
		}
		if err := m.sendVolume(who.Context(r.Context()), w, r, volume); err != nil {
			writeError(w, err)
		}
	})
}

// sendVolume is Fetch over a connection of its own. It returns only errors from before there is one.
func (m *movesServer) sendVolume(ctx context.Context, w http.ResponseWriter, r *http.Request, volume string) error {
	if m.data == nil {
		return notServed("volumes")
	}
	if err := m.checkFetch(ctx, volume); err != nil {
		return err
	}
	if !m.life.starts(func() { m.life.running.Add(1) }) {
		return errStopping
	}
	defer m.life.running.Done()
	conn, err := upgrade(w, r)
	if err != nil {
		return err
	}
	ctx, done := m.life.with(ctx)
	defer done()
	release := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer release()
	conn.CloseWithError(m.data.SendVolume(ctx, volume, conn))
	return nil
}

// upgrade turns an HTTP request into a plain connection.
func upgrade(w http.ResponseWriter, r *http.Request) (*rpc.VolumeConn, error) {
	if r.ProtoMajor != 1 || r.Header.Get("Upgrade") != rpc.VolumeProtocol {
		return nil, rpc.Invalid("only nodes open such connections, with the protocol %s", rpc.VolumeProtocol)
	}
	conn, both, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, err
	}
	if t := tlsConn(conn); t != nil {
		rpc.SetKeepAlive(t)
	}
	if both.Reader.Buffered() > 0 { // nodes wait for the answer
		_ = conn.Close()
		return nil, rpc.Invalid("%s sends data before the answer", r.RemoteAddr)
	}
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+rpc.VolumeProtocol+"\r\n\r\n"); err != nil {
		_ = conn.Close() // the node is gone
	}
	return rpc.NewVolumeConn(conn, bufio.NewReaderSize(conn, 64<<10)), nil
}

// expectedConn is a connection that a node was asked to open.
type expectedConn struct {
	node    string
	conn    chan *rpc.VolumeConn
	dropped chan struct{}
}

// take returns the connection that is expected with a word, once.
func (m *movesServer) take(word string) (expectedConn, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c, ok := m.expected[word]
	delete(m.expected, word)
	return c, ok
}

// ExpectConn is for a node that this one cannot connect to: PushVolume gives it the word, and its connection arrives. done ends the wait.
func (s *Server) ExpectConn(node string) (word string, arrives <-chan *rpc.VolumeConn, done func()) {
	m := s.moves
	c := expectedConn{node, make(chan *rpc.VolumeConn), make(chan struct{})}
	word = rand.Text()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expected[word] = c
	return word, c.conn, func() {
		close(c.dropped)
		m.take(word)
	}
}

// acceptPushed passes a connection to whoever expects it.
func (m *movesServer) acceptPushed(w http.ResponseWriter, r *http.Request, who access.Caller, word string) {
	c, ok := m.take(word)
	if !ok || who.Role != v1.RoleWorker || who.Name != c.node {
		err := fmt.Errorf("%w: no connection from %s is expected", store.ErrForbidden, who.Name)
		m.refusals.denied(who, err)
		writeError(w, err)
		return
	}
	conn, err := upgrade(w, r)
	if err != nil {
		writeError(w, err)
		return
	}
	select {
	case c.conn <- conn:
	case <-c.dropped:
		_ = conn.Close()
	}
}
