// Command sites simulates idle sites of three managers for hack/bench.
//
// It reads an administrator's token from stdin, and then numbers. For each, it adds sites until there are that many,
// and prints a line once all their managers are connected.
package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/sites/relay/relaytest"
)

const managers = 3

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	err := run(ctx)
	cancel()
	if err != nil {
		fmt.Fprintln(os.Stderr, "benchmark:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	client, err := login(ctx)
	if err != nil {
		return err
	}
	for have, want := 0, 0; ; {
		if n, _ := fmt.Scanln(&want); n == 0 {
			return nil
		}
		for ; have < want; have++ {
			if err := addSite(ctx, client, fmt.Sprint("shop-", have)); err != nil {
				return err
			}
		}
		for !allConnected(ctx, client) {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(time.Second):
			}
		}
		fmt.Println("connected")
	}
}

func login(ctx context.Context) (*relay.Client, error) {
	var text string
	if _, err := fmt.Scanln(&text); err != nil {
		return nil, err
	}
	token, err := relay.ParseToken(relay.UserToken, text)
	if err != nil {
		return nil, err
	}
	client, err := relay.NewClient(token.Address, token.Fingerprint, relaytest.NewKey())
	if err != nil {
		return nil, err
	}
	_, err = client.Login(ctx, relay.LoginRequest{Secret: token.Secret, Name: "bench"})
	return client, err
}

func addSite(ctx context.Context, client *relay.Client, name string) error {
	token, err := client.AddSite(ctx, name, false)
	if err != nil {
		return err
	}
	summary := `{"releases":["1.2.3"],"commits":["3f9c01d2a7be"],"verdict":"Healthy","padding":"` +
		strings.Repeat("x", 400) + `"}`
	authority := relaytest.NewAuthority()
	for i := range managers {
		link := relaytest.NewLink(token, authority.Issue(fmt.Sprint("m", i), v1.RoleManager))
		if err := link.Reporter.SetSummary([]byte(summary)); err != nil {
			return err
		}
		go link.Run(ctx)
	}
	return nil
}

func allConnected(ctx context.Context, client *relay.Client) bool {
	sites, err := client.Sites(ctx)
	return err == nil && !slices.ContainsFunc(sites, func(s relay.Site) bool { return len(s.Links) < managers })
}
