package enrollment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/internal/sites/relay"
	"warren.io/warren/runtime/internal/upgrade/guard"
	"warren.io/warren/runtime/internal/upgrade/release"
)

// tokenFile is in the data directory of a box that a retirement has given another enrollment token. It outlasts the
// next installation. Like the token of the image it is not sealed, since a blank box has no key for that.
const tokenFile = "enrollment-token.json"

// givenToken is the content of tokenFile.
type givenToken struct {
	Token string `json:"token"`
	// Replaces is the hash of the configured token. One that somebody configures later is the newer one.
	Replaces string `json:"replaces"`
}

func (b *Box) rememberToken(token string) error {
	data, _ := json.Marshal(givenToken{Token: token, Replaces: relay.Hash(b.Token)}) // it has only strings
	return durable.Write(filepath.Join(b.DataDir, tokenFile), data)
}

// currentToken returns the enrollment token with which this box waits, or "".
func (b *Box) currentToken() string {
	var given givenToken
	if osfile.ReadJSON(filepath.Join(b.DataDir, tokenFile), &given) != nil || given.Replaces != relay.Hash(b.Token) {
		return b.Token
	}
	return given.Token
}

// nextToken returns the enrollment token of the blank box. given comes with the order, and may be "".
func (r *Retiree) nextToken(ctx context.Context, given string) string {
	if r.CheckTakesToken(ctx) != nil {
		return r.Box.Token
	}
	return cmp.Or(given, r.Box.currentToken())
}

// CheckTakesToken implements nodeops.BlankBox.
func (r *Retiree) CheckTakesToken(ctx context.Context) error {
	if r.NamesItsSite { // which would take hold of the next node
		return errors.New("it is started with a site token, a node name, or warren join")
	}
	return r.checkImage(ctx)
}

// versionTimeout is how long the installed program has to name its release.
const versionTimeout = 20 * time.Second

// checkImage fails if the blank box would run a release that reads neither tokenFile nor addressFile.
func (r *Retiree) checkImage(ctx context.Context) error {
	if !osfile.Exists(string(guard.DirIn(r.Box.DataDir))) { // this is the installed program
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.installedVersion == "" { // kept, so that the order is carried out as it was planned
		ctx, cancel := context.WithTimeout(ctx, versionTimeout)
		defer cancel()
		out, err := exec.CommandContext(ctx, r.Installed, "--version").Output()
		if err != nil {
			return fmt.Errorf("it cannot tell the release of its image: %w", err)
		}
		line, _, _ := strings.Cut(string(out), "\n")
		r.installedVersion = strings.TrimPrefix(line, "warren version ")
	}
	if (release.Statement{RollbackTo: "0.2.6"}).CheckRollback(r.installedVersion) != nil {
		return fmt.Errorf("it goes back to the release of its image, %s, which is before 0.2.6", r.installedVersion)
	}
	return nil
}
