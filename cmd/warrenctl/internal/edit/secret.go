package edit

import (
	"crypto/tls"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/write"
)

// SecretCommand returns the verb secret.
func SecretCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "secret", Usage: "create secrets as with docker secret", ArgsUsage: "create NAME FILE|-",
		Description: "ls, inspect and rm are also accepted, as aliases of get secrets, get secrets -o json and delete secrets.",
		Subcommands: []*cli.Command{{
			Name: "create", Usage: "create a secret from a file or stdin", ArgsUsage: "NAME FILE|-",
			Description: "Its only key is NAME, which service create --secret NAME mounts as /run/secrets/NAME. For several keys, or to replace a\n" +
				"value: warrenctl create secret. With -o yaml or json, a dry run prints the value.",
			Flags: append([]cli.Flag{
				&cli.StringSliceFlag{Name: "label", Aliases: []string{"l"}, Usage: "set the label `KEY=VALUE`"},
			}, write.Flags()...),
			Action: p.Action(runSecretCreate),
		}},
	}
}

func runSecretCreate(p *ctl.Program, c *cli.Context) error {
	if c.NArg() != 2 { // do not print the words, which may be the value
		return ctl.WithHint(ctl.Usagef("secret create needs a name and a file"), "warrenctl secret create NAME FILE, or - for stdin")
	}
	w, err := write.New(p, c)
	if err != nil {
		return err
	}
	name := c.Args().First()
	if why := meta.CheckName(name); why != "" {
		return ctl.Usagef("%s", why)
	}
	value, err := readDataFile(p, &dataValues{}, c.Args().Get(1))
	switch {
	case err != nil:
		return err
	case len(value) == 0:
		return fmt.Errorf("secret/%s would be empty", name)
	case strings.IndexByte(string(value), '\n') == len(value)-1:
		p.Note("note: the value ends with a newline; to have none: printf %%s VALUE | warrenctl secret create %s -", name)
	}
	o := newDataObject(v1.SecretKind, name, map[string][]byte{name: value})
	for _, label := range c.StringSlice("label") {
		key, text, _ := strings.Cut(label, "=")
		if strings.HasPrefix(key, "warren.io/") {
			return ctl.Usagef("%s is reserved for warren; choose another key", key)
		}
		_ = applyMetadataChanges(&o.Meta().Labels, []metadataChange{{key: key, value: text}}, name, true) // cannot fail with overwrite
	}
	return w.Create(o, fmt.Sprintf("warrenctl create secret %s --overwrite --from-file %[1]s=FILE", name))
}

func tlsFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "cert", Usage: "for create secret tls NAME: `FILE` with the certificate and its chain, in PEM"},
		&cli.StringFlag{Name: "key", Usage: "for create secret tls NAME: `FILE` with its private key"},
	}
}

// addKeyPair adds the files of --cert and --key, if they belong together.
func addKeyPair(p *ctl.Program, c *cli.Context, g *dataValues) error {
	if !c.IsSet("cert") || !c.IsSet("key") {
		return ctl.WithHint(ctl.Usagef("a certificate needs both --cert and --key"), "warrenctl create secret tls NAME --cert FILE --key FILE")
	}
	for _, f := range [][2]string{{"cert", "tls.crt"}, {"key", "tls.key"}} {
		data, err := readDataFile(p, g, c.String(f[0]))
		if err != nil {
			return fmt.Errorf("--%s: %w", f[0], err)
		}
		if err := g.add(f[1], data, "--"+f[0]); err != nil {
			return err
		}
	}
	if _, err := tls.X509KeyPair(g.values["tls.crt"], g.values["tls.key"]); err != nil {
		return fmt.Errorf("--cert and --key: %s", strings.TrimPrefix(err.Error(), "tls: "))
	}
	return nil
}
