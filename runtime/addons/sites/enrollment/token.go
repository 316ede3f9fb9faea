package enrollment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"path/filepath"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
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
