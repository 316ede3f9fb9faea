package volumes

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/volumes/standby"
)

// A primary and its standby exchange messages, each a length and JSON. A lease takes one request and its reply. A copy
// takes a request and its reply, a round of package blocks, and an acknowledgement and its reply. The volumes of a set
// each have their own connection, and name the same round in their requests.

// Peers is what a store needs from the rest of its node for standbys.
type Peers struct {
	// Dial connects to Serve on another node.
	Dial func(ctx context.Context, node string) (net.Conn, error)
	// Confirm asks a majority of the managers for a lease.
	Confirm func(ctx context.Context, id string, r standby.Request) standby.Verdict
	// Unleased returns the tasks that write the data in a directory without a lease. It also returns an error if there
	// may be more, as while a writer starts.
	Unleased func(id, dir string) ([]string, error)
	// DiskIsBroken reports whether the node or its volumes have a disk that has failed.
	DiskIsBroken func() bool
}

// standbys adds to the part of the primary that of the standby (follower.go, rounds.go), which has the custodian change
// its copy. Package standby has the rules of both.
type standbys struct {
	*primaries
	custodian *custodian

	followers byVolume[atomic.Pointer[follower]] // set while this node is the standby
	following sync.Mutex                         // guards the rules of all followers, since those of a set decide together
}

type peers struct {
	Peers
	ctx context.Context
}

type verb string

const (
	verbCopy  verb = "copy"
	verbLease verb = "lease"
)

type message struct {
	Verb    verb            `json:"verb,omitempty"`
	Data    string          `json:"data,omitempty"` // the ID of the volume
	Request standby.Request `json:"request,omitzero"`
	// Set has the IDs of the volumes that are to be captured in one pause, and Round is another number each time.
	// The offer repeats Round, except from the last release, which captures each volume alone.
	Set   []string `json:"set,omitempty"`
	Round int64    `json:"round,omitempty"`

	Verdict  standby.Verdict `json:"verdict,omitempty"`
	CaughtUp bool            `json:"caughtUp,omitempty"`
	Error    string          `json:"error,omitempty"`
	// Keep asks the standby to put its copy aside before it takes the next, once for each number.
	Keep int64 `json:"keep,omitempty"`
	// Delegation is that of the process which offers a copy.
	Delegation int64 `json:"delegation,omitempty"`
}

const (
	maxMessage = 64 << 10
	// replyTimeout is for replies that take no work.
	replyTimeout = 10 * time.Second
	// maxIdle is how long a connection is kept for the next copy, which saves most of the traffic of an unchanged volume.
	maxIdle = 5 * time.Minute
)

func (m message) writeTo(w io.Writer) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...))
	return err
}

// readMessage reads no byte beyond the message. Without a timeout it waits as long as the connection lives.
func readMessage(conn net.Conn, timeout time.Duration) (m message, err error) {
	if timeout > 0 {
		if err := conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
			return m, err
		}
		defer func() { _ = conn.SetReadDeadline(time.Time{}) }() // fails only if it is closed
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return m, err
	}
	if size > maxMessage {
		return m, fmt.Errorf("the other node has sent a message of %d bytes", size)
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(conn, text); err != nil {
		return m, err
	}
	if err := json.Unmarshal(text, &m); err != nil {
		return m, err
	}
	if m.Error != "" {
		return m, errors.New(m.Error)
	}
	return m, nil
}

// exchange sends a message, and returns the reply.
func exchange(conn net.Conn, m message) (message, error) {
	if err := m.writeTo(conn); err != nil {
		return message{}, err
	}
	return readMessage(conn, replyTimeout)
}

func (k *standbys) serve(ctx context.Context, node string, conn net.Conn) {
	defer conn.Close()
	for {
		m, err := readMessage(conn, 2*maxIdle)
		if err != nil {
			return
		}
		_, isKnown := k.views.lookUp(m.Data)
		switch name, _ := v1.ParseDataID(m.Data); {
		case name == "" || !isKnown:
			err = message{Error: "it does not know the volume yet"}.writeTo(conn)
		case m.Verb == verbLease:
			err = message{Verdict: k.grantLease(node, m.Data, m.Request)}.writeTo(conn)
		case m.Verb == verbCopy:
			err = k.sendCopy(ctx, node, m, conn)
		default:
			err = message{Error: "it runs another release"}.writeTo(conn)
		}
		if err != nil {
			k.log.V(1).Info("a copy or lease has failed", "node", node, "volume", m.Data, "cause", err.Error())
			return
		}
	}
}

func isBrokenConnection(err error) bool {
	var failed *net.OpError
	ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	return ended || errors.As(err, &failed) || errors.Is(err, context.DeadlineExceeded)
}
