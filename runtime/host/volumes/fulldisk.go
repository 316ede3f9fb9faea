package volumes

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/mirror"
)

// A move that finds no room for the journal or the index of package blocks goes on with the protocol of package mirror.
// That is slower, but writes the copy in place and keeps no index in memory, so any volume moves where it fits.

// lacksRoom reports whether a pass has failed for lack of disk space or memory, on either node.
func lacksRoom(err error) bool {
	return errors.Is(err, blocks.ErrTooLarge) || errors.Is(err, unix.ENOSPC)
}

// beganWithMirror reports whether the notes are mirror's. A change of protocol would read the whole copy again.
func (p movePass) beganWithMirror() bool {
	_, err := os.Stat(filepath.Join(p.top, notesDir, "seed"))
	return err == nil
}

func (p movePass) receiveMirror(ctx context.Context, conn io.ReadWriter) error {
	r := p.replica()
	o := mirror.Options{Last: p.last, Progress: func(s mirror.Stats) { p.progress(s.Bytes) }}
	stats, err := mirror.Copy{Dir: r.Dir, Notes: r.Notes}.Receive(ctx, conn, o)
	p.progress(stats.Bytes)
	return err
}

// serveMirror serves a pass if the other side speaks mirror's protocol. Otherwise it returns the connection, unread.
func serveMirror(ctx context.Context, dir string, conn io.ReadWriter) (_ io.ReadWriter, served bool, err error) {
	greeting := make([]byte, len(blocks.Greeting))
	if _, err := io.ReadFull(conn, greeting); err != nil {
		return nil, false, err
	}
	conn = struct {
		io.Reader
		io.Writer
	}{io.MultiReader(bytes.NewReader(greeting), conn), conn}
	if string(greeting) == blocks.Greeting {
		return conn, false, nil
	}
	_, err = mirror.Send(ctx, dir, conn)
	return nil, true, err
}
