package logship

import (
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"golang.org/x/net/http/httpguts"

	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/manifest/textfile"
)

// textOf returns a value without what an editor has added to it.
func textOf(value []byte) string {
	if text, err := textfile.Decode(value); err == nil {
		value = text
	}
	return strings.TrimRight(string(value), "\r\n")
}

func tlsConfig(values map[string][]byte) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca, ok := values["ca"]; ok {
		if config.RootCAs, ok = dial.Roots([]byte(textOf(ca))); !ok {
			return nil, errors.New("the key ca has no certificate in PEM")
		}
	}
	if cert, key := textOf(values["tls.crt"]), textOf(values["tls.key"]); cert != "" || key != "" {
		pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
		if err != nil {
			return nil, fmt.Errorf("the keys tls.crt and tls.key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// loginHeaders returns the headers that credentials ask for. Its errors quote no value.
func loginHeaders(values map[string][]byte) (http.Header, error) {
	header := http.Header{}
	for i, line := range strings.Split(textOf(values["headers"]), "\n") {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		name, value, ok := strings.Cut(line, ":")
		if !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf("line %d of the key headers is not NAME: VALUE", i+1)
		}
		header.Add(name, strings.TrimSpace(value))
	}
	token := strings.TrimSpace(textOf(values["token"]))
	login := textOf(values["username"]) + ":" + textOf(values["password"])
	switch hasLogin := login != ":"; {
	case token != "" && hasLogin:
		return nil, errors.New("it has both a token and a username or password; remove one")
	case !httpguts.ValidHeaderFieldValue(token):
		return nil, errors.New("the key token must be one line")
	case token != "":
		header.Set("Authorization", "Bearer "+token)
	case hasLogin:
		header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(login)))
	}
	return header, nil
}
