package bundle

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/durable"
)

func createBundleFlags() []cli.Flag {
	return append(slices.Concat(ctl.FileFlags(), ctl.ComposeFlags()),
		&cli.StringFlag{Name: "set", Usage: "for Compose files: name of the project (default: from the files or their directory)"},
		&cli.StringSliceFlag{Name: "image", Usage: "include the images in this archive or OCI layout, or the image with this `NAME` from the node; can be repeated"},
		&cli.StringFlag{Name: "key", Usage: "sign with the private SSH key in this `FILE`, or with the key of FILE.pub in ssh-agent (default: ~/.ssh/id_ed25519)"},
		&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write to this `FILE` (default: NAME" + bundle.Extension + " here)"},
		&cli.StringFlag{Name: "name", Usage: "name of the bundle in the cluster (default: name of the output file or of the input)"},
		&cli.Int64Flag{Name: "number", Value: -1, Usage: "sequence number of the bundle; the cluster accepts only increasing numbers (default: the time, as digits)"},
		&cli.StringFlag{Name: "cluster", Usage: "only the cluster with this `ID` accepts the bundle"},
		&cli.BoolFlag{Name: "prune", Usage: "delete objects of the previous bundle that are not in this one"},
		&cli.StringFlag{Name: "receipt", Usage: "omit the layers that the site already has, according to the receipt `FILE` of the previous bundle"},
		images.FromFlag("with --receipt: include only the differences from the earlier version in this `ARCHIVE`, if the site has it"),
		&cli.StringFlag{Name: "authority", Usage: "ca.crt of the site's cluster, to check the receipt (default: authorities of your contexts)"},
		&cli.BoolFlag{Name: "allow-missing", Usage: "allow images to be missing if the site can get them elsewhere"},
	)
}

// bundleBuilder creates a bundle.
type bundleBuilder struct {
	*ctl.Program
	bundle.Index
	objects []meta.Object
	texts   map[string][]byte // by name in the bundle
	images  *ociarchive.ImageSet
	receipt *bundle.Receipt
}

func createBundle(p *ctl.Program, c *cli.Context) error {
	if len(ctl.FileNames(c)) == 0 {
		return ctl.WithHint(ctl.Usagef("missing manifests"), "warrenctl bundle create -f DIR --image FILE -o site%s", bundle.Extension)
	}
	x := &bundleBuilder{Program: p, texts: map[string][]byte{}}
	out, err := x.readFlags(c)
	if err != nil {
		return err
	}
	claim, err := p.ClaimOutput(out)
	if err != nil {
		return err
	}
	defer claim.Release()
	out = claim.Path
	if err := x.addFiles(c); err != nil {
		return err
	}
	key, err := SigningKey(p, c.String("key"))
	if err != nil {
		return err
	}
	if x.receipt, err = openReceipt(p, c); err != nil {
		return err
	}
	if x.receipt != nil && x.receipt.Bundle == x.Name && !c.IsSet("number") {
		x.Number = max(x.Number, x.receipt.Number+1) // the clock of this machine may be behind
	}
	dir, err := os.MkdirTemp(images.ScratchDir(p), "warren-bundle-")
	if err != nil {
		return fmt.Errorf("bundle create: %w", err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := x.addImages(c, dir); err != nil {
		return err
	}
	saved, err := x.useDeltas(c, dir)
	if err != nil {
		return err
	}
	if err := x.write(c.Context, out, key); err != nil {
		return fmt.Errorf("bundle create: %w", err)
	}
	p.Printf("%s: bundle %s %d, %s, %s%s%s\n", out, x.Name, x.Number, ctl.Plural(len(x.objects), "object"), v1.Size(meta.Bytes(x.Size())),
		x.omittedText(), ctl.When(c.IsSet("from"), "; deltas saved "+v1.Size(meta.Bytes(saved))))
	return nil
}

// write writes the file under a temporary name and renames it when it is complete.
func (x *bundleBuilder) write(ctx context.Context, path string, key ssh.Signer) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".bundle-")
	if err != nil {
		return err
	}
	err = bundle.Write(f, x.Index, key, func(f bundle.File) (io.ReadCloser, error) { return x.open(ctx, f) })
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return durable.SyncDir(filepath.Dir(path))
}

func (x *bundleBuilder) omittedText() string {
	if len(x.There) == 0 {
		return ""
	}
	there := bundle.Index{Files: x.There}
	return fmt.Sprintf("; omitted %s that the site has", v1.Size(meta.Bytes(there.Size())))
}

// readFlags sets the index from the flags and returns the output file.
func (x *bundleBuilder) readFlags(c *cli.Context) (out string, err error) {
	if slices.Contains(ctl.FileNames(c), ctl.Stdio) {
		return "", ctl.Usagef("cannot read manifests from stdin: a bundle contains named files")
	}
	x.Name, out = c.String("name"), c.String("output")
	if x.Name == "" && out != "" {
		x.Name = strings.ToLower(strings.TrimSuffix(filepath.Base(out), filepath.Ext(out)))
	}
	if x.Name == "" {
		if x.Name, err = resource.SetName(ctl.FileNames(c)); err != nil {
			return "", ctl.WithHint(ctl.Usagef("the bundle needs a name"), "--name NAME")
		}
	}
	if why := cmp.Or(meta.CheckName(x.Name), (&v1.BundleSpec{}).CheckName(x.Name)); why != "" {
		return "", ctl.WithHint(ctl.Usagef("name of the bundle: %s", why), "--name NAME")
	}
	x.Made, x.Cluster, x.Prune, x.Number = x.Now().UTC(), c.String("cluster"), c.Bool("prune"), c.Int64("number")
	if c.IsSet("number") && x.Number < 1 {
		return "", ctl.Usagef("--number %d: must be at least 1", x.Number)
	}
	if x.Number < 1 {
		x.Number, _ = strconv.ParseInt(x.Made.Format("20060102150405"), 10, 64)
	}
	return cmp.Or(out, x.Name+bundle.Extension), nil
}

func (x *bundleBuilder) add(name string, data []byte) {
	sum := sha256.Sum256(data)
	x.texts[name] = data
	x.Files = append(x.Files, bundle.File{Name: name, Size: int64(len(data)), SHA256: hex.EncodeToString(sum[:])})
}

// open opens a file of the bundle.
func (x *bundleBuilder) open(ctx context.Context, f bundle.File) (io.ReadCloser, error) {
	if data, ok := x.texts[f.Name]; ok {
		return io.NopCloser(strings.NewReader(string(data))), nil
	}
	return x.images.Open(ctx, "sha256:"+f.SHA256)
}

// SigningKey reads a private key and prompts for its passphrase. For a public key it uses ssh-agent.
func SigningKey(p *ctl.Program, path string) (ssh.Signer, error) {
	if path == "" {
		home, err := p.HomeDir()
		if err != nil {
			return nil, ctl.WithHint(err, "--key FILE")
		}
		path = filepath.Join(home, ".ssh", "id_ed25519")
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, ctl.WithHint(ctl.Usagef("--key: %v", err), "ssh-keygen -t ed25519 -f FILE, and --key FILE")
	}
	if keys, err := pki.ParseSigningKeys(string(data)); err == nil && len(keys) == 1 {
		return agentSigner(p, keys[0])
	}
	key, err := ssh.ParsePrivateKey(data)
	if locked := (*ssh.PassphraseMissingError)(nil); errors.As(err, &locked) {
		passphrase, err := encryption.Prompt(os.Stdin, "Passphrase of "+path+": ")
		if err != nil {
			return nil, ctl.WithHint(ctl.Usagef("--key %s: %v", path, err), "ssh-add %s, and --key %s.pub", path, path)
		}
		if key, err = ssh.ParsePrivateKeyWithPassphrase(data, []byte(passphrase)); err != nil {
			return nil, fmt.Errorf("--key %s: wrong passphrase", path)
		}
		return key, nil
	}
	if err != nil {
		return nil, ctl.Usagef("--key %s: not a private SSH key: %v", path, err)
	}
	return key, nil
}

func agentSigner(p *ctl.Program, public pki.SigningKey) (ssh.Signer, error) {
	at := p.Getenv("SSH_AUTH_SOCK")
	conn, err := net.Dial("unix", at)
	if err != nil {
		return nil, ctl.WithHint(ctl.Usagef("%s is a public key, and there is no ssh-agent with the private key", public),
			"--key FILE without .pub")
	}
	all, err := agent.NewClient(conn).Signers()
	if err != nil {
		return nil, fmt.Errorf("query ssh-agent: %w", err)
	}
	for _, s := range all {
		if bytes.Equal(s.PublicKey().Marshal(), public.Marshal()) {
			return s, nil // it uses the connection until the program exits
		}
	}
	return nil, ctl.WithHint(ctl.Usagef("ssh-agent does not have the key %s", public), "ssh-add FILE")
}
