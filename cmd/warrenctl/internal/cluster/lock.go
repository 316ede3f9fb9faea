package cluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/store"
)

// UnlockVerb is the name of cluster unlock.
const UnlockVerb = "unlock"

func lockCommands(p *ctl.Program) []*cli.Command {
	quiet := &cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "print only the key"}
	return []*cli.Command{
		{Name: "update", Usage: "enable or disable locking of managers at startup", Action: p.Action(updateCluster),
			Description: "A locked manager cannot read secrets or sign certificates until the unlock key is entered; tasks keep running. The\n" +
				"key is printed on stdout before it takes effect. Do not keep it on the managers' disks; without it secrets are lost.",
			Flags: []cli.Flag{&cli.BoolFlag{Name: "autolock", Usage: "lock managers at startup; with =false they start unattended"}, quiet}},
		{Name: UnlockVerb, Usage: "unlock managers with the unlock key", Action: p.Action(unlockCluster),
			Description: "This unlocks all managers that can be reached. It prompts for the key, or reads it from stdin; never pass it as an argument.",
			Flags:       []cli.Flag{&cli.StringFlag{Name: "key-file", Usage: "read the key from this `FILE`"}}},
		{Name: "unlock-key", Usage: "print the unlock key", Action: p.Connected(printUnlockKey),
			Flags: []cli.Flag{&cli.BoolFlag{Name: "rotate", Usage: "replace it and the data key; with autolock, print the new one"}, quiet}},
	}
}

// updateCluster turns locking on or off.
func updateCluster(p *ctl.Program, c *cli.Context) error {
	if !c.IsSet("autolock") {
		return ctl.WithHint(ctl.Usagef("nothing to change"), "warrenctl cluster update --autolock, or --autolock=false")
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	now, err := s.Membership.Lock(c.Context, nil)
	if err != nil {
		return err
	}
	switch auto := c.Bool("autolock"); {
	case auto && now.Auto:
		p.Note("managers already start locked; to print the key: warrenctl cluster unlock-key")
	case auto:
		return replaceUnlockKey(p, c, s)
	case !now.Auto:
		p.Note("managers already start unattended")
	default:
		if _, err := s.Membership.Lock(c.Context, &rpc.LockParams{}); err != nil {
			return err
		}
		if !c.Bool("quiet") {
			p.Note("managers now start unattended: the unlock key is on their disks")
		}
	}
	return nil
}

// replaceUnlockKey prints the new key before the cluster gets it, so that the valid key is known even if the command is
// interrupted.
func replaceUnlockKey(p *ctl.Program, c *cli.Context, s *client.Store) error {
	if _, err := s.Membership.Lock(c.Context, &rpc.LockParams{Auto: true}); err != nil { // fails without permission
		return err
	}
	key := encryption.NewUnlockKey()
	p.Printf("%s\n", key)
	l, err := s.Membership.Lock(c.Context, &rpc.LockParams{Auto: true, Key: key})
	if err != nil {
		return ctl.WithHint(fmt.Errorf("%w; the key above may or may not be valid: keep it, and the previous one", err),
			"warrenctl cluster unlock-key")
	}
	for _, m := range l.Missed {
		p.Note("warning: manager %s did not get the key and stays locked until warrenctl cluster unlock: %s", m.Manager, ctl.Sanitize(m.Problem))
	}
	if !c.Bool("quiet") {
		p.Note("This is the new unlock key. Do not keep it on the disks of the managers, and do not lose it: " +
			"without it the secrets of the cluster are lost.\n" +
			"After each start of a manager, run: warrenctl cluster unlock")
	}
	return nil
}

// replaceStoredUnlockKey replaces the key of managers that start unattended. Nobody needs to see it.
func replaceStoredUnlockKey(p *ctl.Program, c *cli.Context, s *client.Store) error {
	if _, err := s.Membership.Lock(c.Context, &rpc.LockParams{Key: encryption.NewUnlockKey()}); err != nil {
		return err
	}
	if !c.Bool("quiet") {
		p.Note("replaced the unlock key on the disks of the managers, and the data key")
	}
	return nil
}

func printUnlockKey(p *ctl.Program, c *cli.Context, s *client.Store) error {
	now, err := s.Membership.Lock(c.Context, nil)
	switch {
	case err != nil:
		return err
	case !now.Auto && now.Key != "" && c.Bool("rotate"):
		return replaceStoredUnlockKey(p, c, s)
	case !now.Auto:
		return &ctl.ExitError{Err: errors.New("managers do not start locked, so there is no key to enter"), Code: ctl.CodeNegative,
			Hint: "warrenctl cluster update --autolock"}
	case c.Bool("rotate"):
		return replaceUnlockKey(p, c, s)
	}
	p.Printf("%s\n", now.Key)
	if !c.Bool("quiet") {
		p.Note("after each start of a manager, run: warrenctl cluster unlock")
	}
	return nil
}

func unlockCluster(p *ctl.Program, c *cli.Context) error {
	key, err := readUnlockKey(p, c.String("key-file"))
	if err != nil {
		return err
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	all, err := s.Membership.Unlock(c.Context, rpc.UnlockParams{Text: key})
	if errors.Is(err, store.ErrNotFound) {
		return &ctl.ExitError{Err: errors.New("the cluster has no secrets yet, so nothing is locked"), Code: ctl.CodeNegative}
	}
	if err != nil {
		return err
	}
	locked := 0
	for _, m := range all {
		if m.Problem == "" {
			p.Printf("manager %s is unlocked\n", m.Manager)
			continue
		}
		locked++
		p.Note("manager %s did not get the key: %s", m.Manager, ctl.Sanitize(m.Problem))
	}
	if locked > 0 {
		return ctl.WithHint(fmt.Errorf("%d of %d managers did not get the key", locked, len(all)),
			"the same command again when they are reachable")
	}
	return nil
}

// readUnlockKey reads the key from a file, from a prompt without echo, or from stdin.
func readUnlockKey(p *ctl.Program, file string) (string, error) {
	var text []byte
	var err error
	switch {
	case file != "" && file != "-":
		text, err = textfile.Read(file)
	case file == "" && ctl.IsTerminal(p.In):
		var line string
		line, err = encryption.Prompt(os.Stdin, "Unlock key: ")
		text = []byte(line)
	default:
		text, err = io.ReadAll(io.LimitReader(p.In, 4<<10))
	}
	if err != nil {
		return "", fmt.Errorf("read the unlock key: %w", err)
	}
	if strings.TrimSpace(string(text)) == "" {
		return "", ctl.WithHint(ctl.Usagef("the unlock key is empty"), "warrenctl cluster unlock --key-file FILE")
	}
	key, err := encryption.ParseUnlockKey(string(text))
	if err != nil {
		return "", ctl.Usagef("%v", err)
	}
	return key, nil
}
