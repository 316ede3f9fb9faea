package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/volumebackup"
)

func verifyVolume(p *ctl.Program, c *cli.Context) error {
	if c.NArg() != 1 {
		return ctl.WithHint(ctl.Usagef("missing backup file"), "warrenctl volume verify FILE")
	}
	f, r, err := openVolumeBackup(p, c, c.Args().First())
	if err != nil {
		return fmt.Errorf("volume verify: %w", err)
	}
	defer f.Close()
	t, err := r.Verify(c.Context)
	if err != nil {
		return ctl.WithDamageHint(fmt.Errorf("volume verify: %s %w", c.Args().First(), err))
	}
	a := r.About
	printer.Table{{"volume", a.Volume}, {"created", a.Created.UTC().Format(time.RFC3339)}, {"node", a.Node}, {"cluster", a.Cluster},
		{"warren", a.Warren},
		{"entries", fmt.Sprint(t.Entries)}, {"data", v1.Size(meta.Bytes(t.Bytes))}}.Print(p.Out)
	p.Printf("ok: complete and undamaged\n")
	return nil
}

// openVolumeBackup opens a backup on this machine or on a node, and reads its header.
func openVolumeBackup(p *ctl.Program, c *cli.Context, name string) (io.ReadSeekCloser, *volumebackup.Reader, error) {
	var f io.ReadSeekCloser
	if node, file, away := ctl.SplitTaskPath(name); away && strings.HasPrefix(file, "/") {
		s, err := p.Dial(p.ReadClientFlags(c))
		if err != nil {
			return nil, nil, err
		}
		f = &remoteFile{ctx: client.WithNode(c.Context, node), s: s, name: file}
	} else {
		here, err := os.Open(name)
		if err != nil {
			return nil, nil, err
		}
		f = here
	}
	passphrases, err := encryption.Passphrases(c.String("passphrase-file"), p.Getenv)
	if err != nil {
		return nil, nil, errors.Join(ctl.PassphraseError(err), f.Close())
	}
	r, err := volumebackup.Open(f, passphrases...)
	if errors.Is(err, encryption.ErrNotSealed) {
		err = fmt.Errorf("%s is not a backup of a volume", name)
	} else if err != nil {
		err = ctl.WithDamageHint(fmt.Errorf("%s: %w", name, err))
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, r, nil
}

// remoteFile reads a backup on a node sequentially. Seeking forward skips data.
type remoteFile struct {
	ctx    context.Context
	s      *client.Store
	name   string
	at     int64
	pipe   *io.PipeReader
	cancel context.CancelFunc
}

// Read implements io.Reader.
func (f *remoteFile) Read(b []byte) (int, error) {
	if f.pipe == nil {
		in, out := io.Pipe()
		ctx, cancel := context.WithCancel(f.ctx)
		f.pipe, f.cancel = in, cancel
		from := f.at
		go func() { _ = out.CloseWithError(f.s.Host.ReadBackup(ctx, f.name, from, out)) }() // always returns nil
	}
	n, err := f.pipe.Read(b)
	f.at += int64(n)
	return n, err
}

// Seek implements io.Seeker, except for io.SeekEnd.
func (f *remoteFile) Seek(offset int64, whence int) (int64, error) {
	if whence == io.SeekCurrent {
		offset += f.at
	} else if whence == io.SeekEnd {
		return f.at, errors.ErrUnsupported
	}
	if f.pipe != nil && offset >= f.at {
		_, err := io.CopyN(io.Discard, f, offset-f.at)
		return f.at, err
	}
	err := f.Close()
	f.at = offset
	return offset, err
}

// Close implements io.Closer.
func (f *remoteFile) Close() error {
	if f.pipe == nil {
		return nil
	}
	f.cancel()
	err := f.pipe.Close()
	f.pipe = nil
	return err
}
