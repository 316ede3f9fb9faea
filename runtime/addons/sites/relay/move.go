package relay

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

// Move says what still depends on addresses that a relay no longer advertises.
type Move struct {
	Address string   `json:"address"`
	Former  []string `json:"former,omitempty"`
	// Sites have dialed a former address last, and PendingSites have it in their unused token.
	Sites        []string `json:"sites,omitempty"`
	PendingSites []string `json:"pendingSites,omitempty"`
	Tokens       []string `json:"tokens,omitempty"`
	Boxes        []string `json:"boxes,omitempty"`
}

// Warnings name what depends on a former address, each with its remedy.
func (m Move) Warnings() (all []string) {
	add := func(names []string, format string) {
		if len(names) > 0 {
			all = append(all, fmt.Sprintf(format, strings.Join(names, ","), strings.Join(m.Former, " or "), m.Address))
		}
	}
	add(m.Sites, "some sites still dial the relay's former address %[2]s; while that works, run: "+
		"warrenctl site each %[1]s -- site connect --address %[3]s")
	add(m.PendingSites, "the unused tokens of the sites %[1]s have the relay's former address %[2]s; "+
		"make new ones with warrenctl site add")
	add(m.Boxes, "the boxes %[1]s still dial the relay's former address %[2]s: they cannot reach %[3]s, or are too old; "+
		"approve them while the former address works, or give them a new image")
	add(m.Tokens, "the enrollment tokens %[1]s have the relay's former address %[2]s; switch on each spare box once "+
		"while that works, and make a token for new images with warrenctl site token")
	return all
}

// Move returns what still depends on the former addresses of the relay.
func (c *Client) Move(ctx context.Context) (m Move, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/move", nil, &m)
	return m, err
}
