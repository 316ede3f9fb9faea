package proxy

import "time"

// limits bound what clients can hold. Only tests use others than defaultLimits.
type limits struct {
	connections int64         // of all clients together
	header      time.Duration // for a TLS handshake, and for the header of a request
	stall       time.Duration // for each read of a request's body and each write of a response
	idle        time.Duration // between requests
	// settle is how long requests to a removed backend hold up the report that it is removed, after which its task is stopped.
	settle time.Duration
}

var defaultLimits = limits{connections: 10_000, header: 10 * time.Second, stall: time.Minute, idle: 75 * time.Second, settle: time.Second}

const (
	maxHeaderBytes = 64 << 10
	maxPathBytes   = 8 << 10
	maxStreams     = 250 // of an HTTP/2 connection

	// lingerTimeout is how long the rest of a body is read after the response. Closing at once would reset the connection, and the client could
	// lose the response.
	lingerTimeout = 5 * time.Second
	// drainGrace is how long clients get to send another request on a connection that is about to be closed. The response tells them so, whereas
	// closing an idle connection can fail a request that is on its way.
	drainGrace = 2 * time.Second
	// drainTimeout is how long a process that was replaced goes on with its requests, streams and WebSockets.
	drainTimeout = 10 * time.Minute
	// stopTimeout is the same after SIGTERM. SIGKILL follows after 5 s.
	stopTimeout = 3 * time.Second
)

// Limits for backends.
const (
	dialTimeout = 2 * time.Second // allows for one lost SYN
	// handshakeTimeout is for TLS with a backend.
	handshakeTimeout = 10 * time.Second
	// checkTimeout limits each request of a protocolCheck. The pauses between its attempts add up to 8.5 minutes.
	checkTimeout    = 3 * time.Second
	firstCheckPause = time.Second
	lastCheckPause  = 256 * time.Second
	// listenGrace is how long a task that refuses connections counts as starting. One that has accepted some before is
	// not reported for listenGap, since a server may close its port to reload or to stop.
	listenGrace    = time.Minute
	listenGap      = 5 * time.Second
	minListenPause = 100 * time.Millisecond
	maxListenPause = 30 * time.Second
	// maxRetransmits of one segment end a connection. That takes 3 s in a LAN, and longer on a slow link.
	maxRetransmits = 4
	// maxUpgradedRetransmits is the same for a WebSocket, which no other backend can take over. It survives a gap of
	// 25 s, and ends after about 55 s.
	maxUpgradedRetransmits = 8
	ackCheckInterval       = 500 * time.Millisecond
	// backendIdleTimeout is well below the 2 s of gunicorn, the shortest default of common servers. A POST fails if
	// the backend closes the connection just as it is sent.
	backendIdleTimeout = time.Second
	maxIdlePerBackend  = 1024
	avoidFor           = 5 * time.Second // a backend that cannot be reached
	maxAttempts        = 5               // of a request
	maxSends           = 2               // attempts that may have reached a backend, so that a request which crashes tasks does not visit them all
)
