// Package bundle has the verb bundle, and what describe shows of a Bundle.
package bundle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/pki"
)

// Command returns the verb bundle.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "bundle", Usage: "deliver manifests and images to disconnected sites, in one signed file", ArgsUsage: "create|verify|apply ...",
		Subcommands: []*cli.Command{
			{Name: "create", Usage: "pack manifests and images into a signed file; needs no node", ArgsUsage: "-f FILE|DIR [--image ARCHIVE|NAME]...",
				Action:      p.Action(createBundle),
				Description: "Use --image to include every image that the manifests refer to. Images that the site already has, according to --receipt, can be left out.", Flags: createBundleFlags()},
			{Name: "verify", Usage: "check the integrity and the signature of a bundle and list its content; needs no node", ArgsUsage: "FILE",
				Action: p.Action(verifyBundle),
				Flags: []cli.Flag{&cli.StringFlag{Name: "signers",
					Usage: "`FILE` with the public keys of accepted signers, one per line, such as ~/.ssh/id_ed25519.pub"}}},
			{Name: "apply", Usage: "apply a bundle, all or nothing", ArgsUsage: "FILE|-", Action: p.Action(applyBundle),
				Description: "The cluster needs a Bundle object with the name of the bundle: warrenctl help bundles",
				Flags: []cli.Flag{&cli.StringFlag{Name: "receipt", Usage: "write the receipt to this `FILE` (default: next to the bundle, with the extension " + bundle.ReceiptExtension + ")"},
					&cli.BoolFlag{Name: "wait", Usage: "wait until its services are healthy; exit code 3 if they fail"},
					ctl.ProvenFlag(), ctl.TimeoutFlag(ctl.SinceProgress)}},
		},
	}
}

// openBundle opens the bundle in the arguments.
func openBundle(p *ctl.Program, c *cli.Context) (io.ReadCloser, int64, error) {
	if c.Args().Len() != 1 {
		return nil, 0, ctl.WithHint(ctl.Usagef("%s: missing bundle", c.Command.Name), "warrenctl bundle %s FILE", c.Command.Name)
	}
	if c.Args().First() == ctl.Stdio {
		return io.NopCloser(p.In), 0, nil
	}
	f, err := os.Open(c.Args().First())
	if err != nil {
		return nil, 0, fmt.Errorf("bundle %s: %w", c.Command.Name, err)
	}
	info, err := f.Stat()
	if err == nil && info.IsDir() {
		err = ctl.Usagef("%s is a directory; name a file, or let a node apply all bundles in it: warren run --bundles DIR", c.Args().First())
	}
	if err != nil {
		_ = f.Close()
		return nil, 0, err
	}
	return f, info.Size(), nil
}

func applyBundle(p *ctl.Program, c *cli.Context) error {
	in, size, err := openBundle(p, c)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	name := c.Args().First()
	r := &printer.ProgressReader{Reader: in, Progress: printer.Progress{Program: p, What: name}, Size: size}
	done, err := s.ApplyBundle(c.Context, r)
	r.End()
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, step := range done.Steps {
		p.Printf("%s\n", step)
	}
	for _, note := range done.Notes {
		p.Note("warning: %s", note)
	}
	if !done.Again {
		p.Printf("bundle %s %d of %s applied\n", done.Name, done.Number, done.Signer)
	}
	path := c.String("receipt")
	if path == "" && name != ctl.Stdio {
		path = bundle.ReceiptPath(name)
	}
	if path != "" && done.Receipt != nil {
		if path, err = saveReceipt(path, done.Receipt); err != nil {
			return ctl.WithHint(fmt.Errorf("cannot write the receipt: %w", err), "--receipt FILE; only what has failed is applied again")
		}
		p.Printf("receipt for the next bundle: %s\n", path)
	}
	if done.Again {
		return fmt.Errorf("%s: the cluster already has bundle %s %d; nothing changed", name, done.Name, done.Number)
	}
	if !c.Bool("wait") {
		return nil
	}
	return resource.AwaitDeployments(p, c.Context, s, ctl.TimeoutOf(c),
		&resource.Deployment{Source: meta.Key{Kind: v1.BundleKind.Name, Name: done.Name}, Revision: strconv.FormatInt(done.Number, 10),
			Proven:    c.Bool("proven"),
			Requested: func(o meta.Object) bool { return o.(*v1.Bundle).Status.Number >= done.Number }})
}

func verifyBundle(p *ctl.Program, c *cli.Context) error {
	in, _, err := openBundle(p, c)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	name := c.Args().First()
	if c.String("signers") == "" {
		return ctl.WithHint(ctl.Usagef("missing --signers"), "warrenctl bundle verify %s --signers ~/.ssh/id_ed25519.pub", name)
	}
	text, err := textfile.Read(c.String("signers"))
	if err != nil {
		return fmt.Errorf("--signers: %w", err)
	}
	keys, err := pki.ParseSigningKeys(string(text))
	if err != nil {
		return ctl.Usagef("--signers %s: %w", c.String("signers"), err)
	}
	b, err := bundle.Open(in, func(string) ([]pki.SigningKey, error) { return keys, nil })
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	t := printer.Table{{"bundle", b.Name}, {"number", fmt.Sprint(b.Number)}, {"signed by", b.Signer.String()},
		{"made", b.Made.UTC().Format(time.RFC3339)}}
	if b.Cluster != "" {
		t = append(t, []string{"for cluster", b.Cluster})
	}
	rows, err := bundleContents(c.Context, b)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	append(t, rows...).Print(p.Out)
	p.Printf("ok: integrity and signature are valid\n")
	return nil
}

// bundleContents reads a bundle to its end and lists its content.
func bundleContents(ctx context.Context, b *bundle.Reader) (rows [][]string, err error) {
	o, paths, err := loader.ReadBundle(b)
	if err != nil {
		return nil, err
	}
	var images []string
	for {
		f, r, err := b.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		if f.Name != bundle.Images || f.Size > manifest.MaxFile {
			continue // Next skips the rest
		}
		data, err := io.ReadAll(r)
		if err != nil {
			return nil, err
		}
		images = layoutImageNames(data)
	}
	if len(paths) > 0 {
		o.Decrypter = sops.WithoutKeys()
		read, err := loader.Load(ctx, o, paths...)
		if err != nil {
			return nil, err
		}
		for _, d := range read.Documents {
			rows = append(rows, []string{"object", ctl.RefName(d.Object.Key().Kind, d.Object.Key().Name)})
		}
	}
	for _, name := range images {
		rows = append(rows, []string{"image", name})
	}
	if b.Prune {
		rows = append(rows, []string{"prunes", "objects of the previous bundle that are not in this one"})
	}
	rows = append(rows, []string{"size", v1.Size(meta.Bytes(b.Size()))})
	if len(b.There) > 0 {
		rows = append(rows, []string{"omitted", ctl.Plural(len(b.There), "layer") + " that the site has"})
	}
	if len(b.Deltas) > 0 {
		rows = append(rows, []string{"deltas", "for " + ctl.Plural(len(b.Deltas), "layer")})
	}
	return rows, nil
}

// Facts returns the most important facts about a Bundle.
func Facts(p *ctl.Program, b *v1.Bundle) [][2]string {
	lines := [][2]string{{"accepted keys", ctl.Plural(len(b.Spec.Verify), "key")}}
	if s := b.Status; s.Number > 0 {
		lines = append(lines, [2]string{"number", fmt.Sprint(s.Number)}, [2]string{"signed by", s.Signer}, [2]string{"made", s.Made.UTC().Format(time.RFC3339)},
			[2]string{"applied", v1.Age(s.Applied, p.Now()) + " ago"}, [2]string{"objects", strconv.Itoa(s.Objects)})
	}
	return lines
}
