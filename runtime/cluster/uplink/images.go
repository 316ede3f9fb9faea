package uplink

import (
	"context"
	"errors"
	"net"
)

// DialImages connects to the image server of a node through the manager that calls go to. It opens a connection of its own, since
// heartbeats would wait behind a layer on a slow link.
func (u *Uplink) DialImages(ctx context.Context, node string) (net.Conn, error) {
	api, err := u.Dial(u.current())
	if err != nil {
		return nil, err
	}
	c, err := api.DialImages(ctx, node)
	if err != nil {
		_ = api.Close()
		return nil, err
	}
	return carried{c, api.Close}, nil
}

// carried is a connection inside another one, which ends with it.
type carried struct {
	net.Conn
	closeOuter func() error
}

// Close implements net.Conn.
func (c carried) Close() error { return errors.Join(c.Conn.Close(), c.closeOuter()) }
