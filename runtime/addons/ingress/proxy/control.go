package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/machine/daemon"
)

// A connection to the control socket carries one request and its reply. Each is a byte with descriptors attached, and then a message in JSON.

// operation is what a request asks for. A later version of warren sends hello and drain, so these must stay as they are.
type operation string

const (
	opHello     operation = "hello"     // returns the version and the sockets
	opDrain     operation = "drain"     // returns when no request starts any more; the process exits after the last one
	opConfigure operation = "configure" // takes the config and all sockets, and returns when they are in effect
	opStats     operation = "stats"
	opLog       operation = "log"
	// opConfigureSteps is opConfigure for routes with steps. A process that would ignore them refuses it.
	opConfigureSteps operation = "configure-steps"
	// opConfigureHTTPS is the same for routes that reach their backends by HTTPS.
	opConfigureHTTPS operation = "configure-https"
	opProtocols      operation = "protocols"   // returns WrongProtocols and ClosedPorts, as opConfigure does
	opAwaitCheck     operation = "await-check" // returns when those may have changed, however long that takes
)

// message is a request or a reply.
type message struct {
	Op        operation  `json:"op,omitempty"`
	Endpoints []endpoint `json:"endpoints,omitempty"` // of the descriptors, in their order
	Config    *config    `json:"config,omitempty"`
	Query     *logQuery  `json:"query,omitempty"`

	Error           string            `json:"error,omitempty"`
	Version         string            `json:"version,omitempty"`
	BadCertificates map[string]string `json:"badCertificates,omitempty"`
	WrongProtocols  map[string]string `json:"wrongProtocols,omitempty"`
	Stats           *Stats            `json:"stats,omitempty"`
	Page            *logPage          `json:"page,omitempty"`

	ClosedPorts map[string]v1.ClosedPort `json:"closedPorts,omitempty"`

	sockets sockets
}

const (
	callTimeout = 20 * time.Second // a small machine may be busy while it boots
	maxSockets  = 8
	// maxReplyBytes keeps a process that was broken into from exhausting the memory of warren.
	maxReplyBytes = 16 << 20
)

// call sends a request to the process of a name. The caller closes the sockets of the reply.
func call(ctx context.Context, runDir, name string, request message) (reply message, err error) {
	if request.Op != opAwaitCheck {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	c, err := new(net.Dialer).DialContext(ctx, "unix", daemon.SocketPath(runDir, name))
	if err == nil {
		defer c.Close()
		defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
		err = send(c.(*net.UnixConn), request)
	}
	if err == nil {
		reply, err = receive(c.(*net.UnixConn), io.LimitReader(c, maxReplyBytes))
	}
	if err == nil && reply.Error != "" {
		err = errors.New(reply.Error)
	}
	if err != nil || request.Op != opHello {
		reply.sockets.close()
	}
	if err != nil {
		return message{}, fmt.Errorf("warren ingress: %s: %w", request.Op, err)
	}
	return reply, nil
}

func send(c *net.UnixConn, m message) error {
	var fds []int
	for at, fd := range m.sockets {
		m.Endpoints, fds = append(m.Endpoints, at), append(fds, fd)
	}
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	if _, _, err := c.WriteMsgUnix([]byte{0}, rights, nil); err != nil {
		return err
	}
	text, err := json.Marshal(m)
	if err == nil {
		_, err = c.Write(text)
	}
	return err
}

// receive reads the descriptors from c, and the message from rest.
func receive(c *net.UnixConn, rest io.Reader) (m message, err error) {
	rights := make([]byte, unix.CmsgSpace(4*maxSockets))
	_, n, _, _, err := c.ReadMsgUnix(make([]byte, 1), rights)
	if err != nil {
		return m, err
	}
	var fds []int
	attached, _ := unix.ParseSocketControlMessage(rights[:n])
	for i := range attached {
		some, _ := unix.ParseUnixRights(&attached[i])
		fds = append(fds, some...)
	}
	if err = json.NewDecoder(rest).Decode(&m); err == nil && len(m.Endpoints) != len(fds) {
		err = fmt.Errorf("got %d sockets for %d ports", len(fds), len(m.Endpoints))
	}
	m.sockets = sockets{}
	for i, fd := range fds {
		if err == nil {
			if _, twice := m.sockets[m.Endpoints[i]]; !twice {
				m.sockets[m.Endpoints[i]] = fd
				continue
			}
		}
		_ = unix.Close(fd)
	}
	return m, err
}
