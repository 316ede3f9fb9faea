package issuers_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"warren.io/warren/controllers/addons/ingress/certificates"
	"warren.io/warren/runtime/addons/ingress/issuers"
)

func TestRenewalInformation(t *testing.T) {
	t.Parallel()
	const id = "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE" // the example of RFC 9773
	leaf := &x509.Certificate{
		SerialNumber:   big.NewInt(0x87654321),
		AuthorityKeyId: []byte("\x69\x88\x5b\x6b\x87\x46\x40\x41\xe1\xb3\x7b\x84\x7b\xa0\xae\x2c\xde\x01\xc8\xd4"),
	}
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(nil, leaf, leaf, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	encode := func(der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}) }
	window := func(start, end int) string {
		const format = `{"suggestedWindow":{"start":"2001-01-01T%d:00:00Z","end":"2001-01-01T%d:00:00Z"}}`
		return fmt.Sprintf(format, start, end)
	}
	for body, want := range map[string]struct {
		known    bool
		from, to time.Duration
	}{
		window(10, 11): {true, -2 * time.Hour, -time.Hour},
		window(14, 16): {true, 2 * time.Hour, 4 * time.Hour}, // in the past by this machine's clock
		window(11, 10): {},
		"{}":           {},
		"<html>":       {},
	} {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /directory", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, `{"renewalInfo":"https://%s/info"}`, r.Host)
		})
		mux.HandleFunc("GET /info/"+id, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Date", "Mon, 01 Jan 2001 12:00:00 GMT")
			w.Header().Set("Retry-After", "3600")
			fmt.Fprint(w, body)
		})
		s := httptest.NewTLSServer(mux)
		account := certificates.Account{Directory: s.URL + "/directory", CA: encode(s.Certificate().Raw)}
		got, err := new(issuers.ACME).Advise(t.Context(), account, encode(der))
		s.Close()
		inWindow := got.RenewIn >= want.from && got.RenewIn <= want.to
		if got.Known != want.known || !inWindow || got.AskAgain != time.Hour {
			t.Errorf("%s: got %+v, %v; want %+v", body, got, err, want)
		}
	}
}
