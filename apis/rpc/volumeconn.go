package rpc

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"time"
)

// VolumeConn is a connection for the data of volumes, for which messages are too slow: gRPC costs as much as the encryption. It begins as an HTTP/1.1
// upgrade, and carries frames with their lengths, so that an error can end it.
type VolumeConn struct {
	conn  net.Conn
	in    *bufio.Reader
	left  uint32 // of the current frame
	head  [4]byte
	first [recordSize]byte
}

// Requests for a VolumeConn: FetchPath and the name of a volume, or PushPath and the word that a manager has given to the node.
const (
	VolumeProtocol = "warren-volume"
	FetchPath      = "/moves/fetch/"
	PushPath       = "/moves/bring/"
)

const (
	recordSize = 16 << 10 // what TLS encrypts at once: a length should not travel alone
	endFlag    = 1 << 31  // in the length of the last frame, which has no data, but an error
	maxEndText = 4 << 10

	lingerTimeout = time.Minute     // until the other side closes the connection, after it has received the last frame
	writeTimeout  = 5 * time.Minute // until the other side takes a frame
)

// NewVolumeConn returns an upgraded connection, of which in may have read something already.
func NewVolumeConn(conn net.Conn, in *bufio.Reader) *VolumeConn {
	return &VolumeConn{conn: conn, in: in}
}

// SetKeepAlive makes a connection end half a minute after the other side has disappeared, but not while that only stands still, like one with a slow
// disk.
func SetKeepAlive(c net.Conn) {
	if t, ok := c.(interface{ NetConn() net.Conn }); ok { // twice with a proxy that speaks TLS
		SetKeepAlive(t.NetConn())
		return
	}
	t, ok := c.(interface {
		syscall.Conn
		SetKeepAliveConfig(c net.KeepAliveConfig) error
	})
	if !ok {
		return
	}
	_ = t.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 4})
	if raw, err := t.SyscallConn(); err == nil {
		_ = raw.Control(clearUserTimeout)
	}
}

// readHeader reads the length of a frame.
func (p *VolumeConn) readHeader() error {
	if _, err := io.ReadFull(p.in, p.head[:]); err != nil {
		return cutOff(err)
	}
	n := binary.BigEndian.Uint32(p.head[:])
	if n&endFlag == 0 {
		p.left = n
		return nil
	}
	if n &^= endFlag; n == 0 {
		return io.EOF
	}
	text := make([]byte, min(n, maxEndText))
	if _, err := io.ReadFull(p.in, text); err != nil {
		return cutOff(err)
	}
	return errors.New(string(text))
}

func cutOff(err error) error {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("the connection to the other node was cut off: %w", err)
}

// Read implements io.Reader.
func (p *VolumeConn) Read(b []byte) (int, error) {
	for p.left == 0 {
		if err := p.readHeader(); err != nil {
			return 0, err
		}
	}
	n, err := p.in.Read(b[:min(len(b), int(p.left))])
	p.left -= uint32(n)
	if err != nil {
		err = cutOff(err)
	}
	return n, err
}

// WriteTo implements io.WriterTo: managers pass frames on at full size.
func (p *VolumeConn) WriteTo(w io.Writer) (done int64, err error) {
	buf := make([]byte, VolumeChunk)
	for {
		if p.left == 0 {
			if err := p.readHeader(); errors.Is(err, io.EOF) {
				return done, nil
			} else if err != nil {
				return done, err
			}
			continue
		}
		part := buf[:min(len(buf), int(p.left))]
		if _, err := io.ReadFull(p.in, part); err != nil {
			return done, cutOff(err)
		}
		p.left -= uint32(len(part))
		n, err := w.Write(part)
		if done += int64(n); err != nil {
			return done, err
		}
	}
}

// Write implements io.Writer.
func (p *VolumeConn) Write(b []byte) (done int, err error) {
	for part := range slices.Chunk(b, 1<<20) {
		if err := p.writeFrame(uint32(len(part)), part); err != nil {
			return done, err
		}
		done += len(part)
	}
	return done, nil
}

func (p *VolumeConn) writeFrame(head uint32, b []byte) error {
	if err := p.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	binary.BigEndian.PutUint32(p.first[:], head)
	n := copy(p.first[4:], b)
	if _, err := p.conn.Write(p.first[:4+n]); err != nil || n == len(b) {
		return err
	}
	_, err := p.conn.Write(b[n:])
	return err
}

// CloseWithError sends the error that ends the data, or nil, and closes the connection once the other side has received it: anything still on its way
// would be lost.
func (p *VolumeConn) CloseWithError(why error) {
	var text []byte
	if why != nil {
		text = []byte(why.Error())
		text = text[:min(len(text), maxEndText)]
	}
	if p.writeFrame(endFlag|uint32(len(text)), text) == nil && p.conn.SetReadDeadline(time.Now().Add(lingerTimeout)) == nil {
		_, _ = io.Copy(io.Discard, p.conn)
	}
	_ = p.Close()
}

// Close implements io.Closer.
func (p *VolumeConn) Close() error { return p.conn.Close() }
