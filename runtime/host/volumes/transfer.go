package volumes

import (
	"context"
	"io"
	"path/filepath"

	"warren.io/warren/runtime/host/volumes/blocks"
)

// movePass is one pass of a move, on the node that receives it.
type movePass struct {
	top      string // has the copy and its notes
	last     bool
	dial     func() (io.ReadWriteCloser, error)
	progress func(copied int64)
}

func (p movePass) replica() blocks.Replica {
	return blocks.Replica{Dir: filepath.Join(p.top, contentDir), Notes: filepath.Join(p.top, notesDir)}
}

// run makes the pass. After the last one the copy is complete and on disk.
func (p movePass) run(ctx context.Context) error {
	if !p.beganWithMirror() {
		err := p.connected(ctx, p.receiveBlocks)
		if !lacksRoom(err) {
			return err
		}
		if err := p.replica().Forget(); err != nil {
			return err
		}
	}
	return p.connected(ctx, p.receiveMirror)
}

func (p movePass) connected(ctx context.Context, receive func(context.Context, io.ReadWriter) error) error {
	conn, err := p.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	release := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer release()
	return receive(ctx, conn)
}

func (p movePass) receiveBlocks(ctx context.Context, conn io.ReadWriter) error {
	o := blocks.ReceiveOptions{Live: !p.last, Progress: func(s blocks.Stats) { p.progress(s.Bytes) }}
	round, err := p.replica().Receive(ctx, conn, o)
	p.progress(round.Bytes)
	return err
}

// sendPass serves a movePass. It freezes nothing, since the tasks have stopped before the last one.
func sendPass(ctx context.Context, dir string, source blocks.Source, conn io.ReadWriter, sender *blocks.Sender) error {
	conn, served, err := serveMirror(ctx, dir, conn)
	if served || err != nil {
		return err
	}
	_, err = sender.Send(ctx, conn, source)
	return err
}
