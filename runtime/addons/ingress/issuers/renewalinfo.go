package issuers

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"strings"
	"time"

	"warren.io/warren/controllers/addons/ingress/certificates"
	"warren.io/warren/runtime/internal/chans"
)

var _ certificates.Advisor = (*ACME)(nil)

// Advise implements certificates.Advisor by ACME Renewal Information (RFC 9773), which needs no login.
func (x *ACME) Advise(ctx context.Context, a certificates.Account, chain []byte) (certificates.Advice, error) {
	var none certificates.Advice
	id, err := certificateID(chain)
	if err != nil {
		return none, err
	}
	s := x.server(a.Directory)
	if !chans.Send(ctx, s.queries, struct{}{}) {
		return none, ctx.Err()
	}
	defer func() { <-s.queries }()
	client := newHTTPClient(a.CA)
	defer client.CloseIdleConnections()

	var directory struct{ RenewalInfo string }
	if header, err := getJSON(ctx, client, a.Directory, &directory); err != nil {
		return certificates.Advice{AskAgain: retryAfter(header)}, err
	}
	if directory.RenewalInfo == "" {
		return certificates.Advice{AskAgain: maxRetryAfter}, nil
	}
	var info struct {
		SuggestedWindow struct{ Start, End time.Time }
	}
	header, err := getJSON(ctx, client, strings.TrimSuffix(directory.RenewalInfo, "/")+"/"+id, &info)
	advice := certificates.Advice{AskAgain: retryAfter(header)}
	if err != nil {
		return advice, err
	}
	start, end := info.SuggestedWindow.Start, info.SuggestedWindow.End
	if start.IsZero() || !end.After(start) {
		return advice, errors.New("the ACME server suggests an invalid renewal window")
	}
	// Certificates spread over the window, and each leader chooses the same time.
	share := float64(crc32.ChecksumIEEE([]byte(id))) / (1 << 32)
	at := start.Add(time.Duration(share * float64(end.Sub(start))))
	advice.Known, advice.RenewIn = true, at.Sub(serverTime(header))
	return advice, nil
}

// certificateID identifies the first certificate of a chain as in RFC 9773, section 4.1.
func certificateID(chain []byte) (string, error) {
	block, _ := pem.Decode(chain)
	if block == nil {
		return "", errors.New("the certificate is not in PEM")
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return "", err
	}
	serial := leaf.SerialNumber.FillBytes(make([]byte, leaf.SerialNumber.BitLen()/8+1)) // DER has a sign bit
	encode := base64.RawURLEncoding.EncodeToString
	return encode(leaf.AuthorityKeyId) + "." + encode(serial), nil
}

// getJSON reads a document. It returns the header of any response, also with an error.
func getJSON(ctx context.Context, client *http.Client, url string, into any) (http.Header, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("User-Agent", userAgent)
	answer, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return answer.Header, fmt.Errorf("the ACME server answers with status %d", answer.StatusCode)
	}
	return answer.Header, json.NewDecoder(answer.Body).Decode(into)
}
