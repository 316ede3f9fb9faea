package bundle

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"debug/buildinfo"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/bundle/release"
)

// ReleaseCommand returns the verb release.
func ReleaseCommand(p *ctl.Program) *cli.Command {
	const keyUsage = "sign with the private SSH key in this `FILE`, or with the key of FILE.pub in ssh-agent"
	output := func(otherwise string) cli.Flag {
		usage := "write to this `FILE` (default: " + otherwise + ")"
		return &cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: usage}
	}
	create := &cli.Command{
		Name: "create", Usage: "pack one warren binary for each architecture into a release; needs no node",
		ArgsUsage: "PROGRAM... --version VERSION --built TIME", Action: p.Action(createRelease),
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "version", Usage: "the `VERSION` that the programs print for --version"},
			&cli.StringFlag{Name: "built", Usage: "`TIME` of their commit, like 2026-11-01T12:00:00Z"},
			&cli.StringFlag{Name: "key", Usage: keyUsage + " (default: do not sign)"},
			output("warren-release_VERSION.tar here"),
		},
	}
	sign := &cli.Command{
		Name: "sign", Usage: "add your signature to a release; needs no node",
		ArgsUsage: "FILE --key FILE", Action: p.Action(signRelease),
		Flags: []cli.Flag{&cli.StringFlag{Name: "key", Usage: keyUsage}, output("replace the release")},
	}
	verify := &cli.Command{
		Name: "verify", Usage: "check a release as a node would, and list its content; needs no node",
		ArgsUsage: "FILE", Action: p.Action(verifyRelease),
		Flags: []cli.Flag{&cli.StringFlag{
			Name: "signers", Value: release.DefaultKeysFile,
			Usage: "`FILE` with the public keys of accepted signers, one per line",
		}},
	}
	return &cli.Command{
		Name: "release", Usage: "make and sign the file with which a cluster upgrades itself",
		ArgsUsage: "create|sign|verify ...", Subcommands: []*cli.Command{create, sign, verify},
	}
}

func createRelease(p *ctl.Program, c *cli.Context) error {
	const example = "warrenctl release create bin/warren --version " + meta.Release + " --built 2026-11-01T12:00:00Z"
	if !c.Args().Present() {
		return ctl.WithHint(ctl.Usagef("missing program"), example)
	}
	for _, flag := range []string{"version", "built"} {
		if c.String(flag) == "" {
			return ctl.WithHint(ctl.Usagef("missing --%s", flag), example)
		}
	}
	built, err := time.Parse(time.RFC3339, c.String("built"))
	if err != nil {
		wrong := ctl.Usagef("--built %q: write a time like 2026-11-01T12:00:00Z", c.String("built"))
		return ctl.WithHint(wrong, "git log -1 --format=%%cI")
	}
	r, err := release.New(c.String("version"), built)
	if err != nil {
		return ctl.WithHint(ctl.Usagef("--version: %w", err), "warren --version")
	}
	for _, file := range c.Args().Slice() {
		if err := addProgram(c.Context, p, r, file); err != nil {
			return err
		}
	}
	return saveRelease(p, r, c.String("key"), cmp.Or(c.String("output"), "warren-release_"+r.Version+".tar"))
}

func addProgram(ctx context.Context, p *ctl.Program, r *release.Release, file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	program, err := io.ReadAll(io.LimitReader(f, release.MaxProgram+1))
	if err != nil {
		return err
	}
	arch := archOf(program)
	if arch == "" {
		return ctl.Usagef("%s is not a Linux program for amd64 or arm64", file)
	}
	if isWarren(program) {
		switch err := checkVersion(ctx, file, r.Version); {
		case errors.Is(err, errNoVersion):
			p.Note("%s does not run here, so its version is not checked", file)
		case err != nil:
			return err
		}
	}
	if err := r.Add(arch, program, zstd.SpeedBestCompression); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

// isWarren keeps a file that was named by mistake from being run.
func isWarren(program []byte) bool {
	info, err := buildinfo.Read(bytes.NewReader(program))
	return err == nil && info.Path == "warren.io/warren/cmd/warren"
}

var errNoVersion = errors.New("the program prints no version")

// checkVersion asks the program, since a build with -trimpath does not record the flag that sets the version.
func checkVersion(ctx context.Context, file, want string) error {
	path, err := filepath.Abs(file) // a bare name would be looked up in PATH
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "--version")
	cmd.Args[0] = "warren"
	out, err := cmd.Output()
	var version string
	if _, unreadable := fmt.Sscanf(string(out), "warren version %s", &version); err != nil || unreadable != nil {
		return errNoVersion
	}
	if version != want {
		wrong := ctl.Usagef("%s calls itself %s, so an upgrade to %s would fail", file, version, want)
		return ctl.WithHint(wrong, "--version %s", version)
	}
	return nil
}

func archOf(program []byte) string {
	binary, err := elf.NewFile(bytes.NewReader(program))
	if err != nil {
		return ""
	}
	return map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}[binary.Machine]
}

// saveRelease signs a release unless keyFile is empty, and writes it.
func saveRelease(p *ctl.Program, r *release.Release, keyFile, out string) error {
	state := "unsigned"
	if keyFile != "" {
		key, err := SigningKey(p, keyFile)
		if err != nil {
			return err
		}
		if err := r.Sign(key); err != nil {
			return fmt.Errorf("sign release %s: %w", r.Version, err)
		}
		state = "signed"
	}
	claim, err := p.ClaimOutput(out)
	if err != nil {
		return err
	}
	defer claim.Release()
	out = claim.Path
	if err := r.WriteFile(out); err != nil {
		return fmt.Errorf("write %s: %w", out, err)
	}
	p.Printf("%s: release %s for %s, %s\n", out, r.Version, strings.Join(r.Arches(), " and "), state)
	if keyFile == "" {
		p.Note("nodes run only signed releases; to sign it: warrenctl release sign %s --key FILE", out)
	}
	return nil
}

func readRelease(c *cli.Context) (*release.Release, error) {
	if c.Args().Len() != 1 {
		usage := c.Command.Name + " " + c.Command.ArgsUsage
		return nil, ctl.WithHint(ctl.Usagef("name one release file"), "warrenctl release %s", usage)
	}
	return release.ReadFile(c.Args().First())
}

func signRelease(p *ctl.Program, c *cli.Context) error {
	r, err := readRelease(c)
	if err != nil {
		return err
	}
	if c.String("key") == "" {
		return ctl.WithHint(ctl.Usagef("missing --key"), "ssh-keygen -t ed25519 -f FILE, and --key FILE")
	}
	out := cmp.Or(c.String("output"), c.Args().First())
	if isBundle(out) { // a release can be read from one
		return ctl.WithHint(ctl.Usagef("%s is a bundle, which would lose its manifests", out),
			"--output with another file, and then: warrenctl bundle create --image FILE")
	}
	return saveRelease(p, r, c.String("key"), out)
}

func isBundle(file string) bool {
	f, err := os.Open(file)
	if err != nil {
		return false
	}
	defer f.Close()
	first, err := tar.NewReader(f).Next()
	return err == nil && first.Name == bundle.IndexName
}

func verifyRelease(p *ctl.Program, c *cli.Context) error {
	r, err := readRelease(c)
	if err != nil {
		return err
	}
	keys, err := release.ReadKeys(c.String("signers"))
	if err != nil {
		return ctl.WithHint(ctl.Usagef("--signers: %w", err), "--signers KEY.pub")
	}
	signers, err := r.Verify(keys)
	if err != nil {
		return fmt.Errorf("%s: %w", c.Args().First(), err)
	}
	t := printer.Table{{"version", r.Version}, {"built", r.Built.Format(time.RFC3339)}, {"image", r.Image}}
	for _, arch := range r.Arches() {
		s, err := r.Variants[arch].Envelope.Statement()
		if err != nil {
			return err
		}
		t = append(t, []string{arch, "SHA-256 " + s.SHA256}, []string{arch, "signed by " + signers[arch].String()},
			[]string{arch, "upgrades " + s.RollbackTo + " and later"})
	}
	t.Print(p.Out)
	p.Printf("ok: integrity and signature are valid\n")
	return nil
}
