package server

import (
	"crypto/tls"
	"io"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

// TestOnePortForAll calls like curl, browsers and Prometheus, which offer HTTP/2 and HTTP/1.1, and calls gRPC over such a connection.
func TestOnePortForAll(t *testing.T) {
	leaks(t)
	serverCert, serverPool := certificate(t, "server")
	userCert, userPool := certificate(t, v1.AdminName)
	f := serve(t, nil)
	l, err := ListenTLS("127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{serverCert}, ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: userPool})
	if err != nil {
		t.Fatal(err)
	}
	f.serveOn(t, l)
	user := &tls.Config{Certificates: []tls.Certificate{userCert}, RootCAs: serverPool, NextProtos: []string{"h2", "http/1.1"}}

	for _, http2 := range []bool{true, false} {
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{Certificates: user.Certificates, RootCAs: serverPool}, ForceAttemptHTTP2: http2}, Timeout: soon}
		defer web.CloseIdleConnections()
		for path, want := range map[string]int{"/healthz": 200, "/v1/nodes": 200, "/nowhere": 404} {
			r, err := web.Get("https://" + l.Addr().String() + path)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(r.Body)
			_ = r.Body.Close()
			if r.StatusCode != want || (r.ProtoMajor == 2) != http2 {
				t.Errorf("HTTP/2 %v, %s: %s %s %s", http2, path, r.Proto, r.Status, body)
			}
		}
	}

	call := func(c *tls.Config) error {
		conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(credentials.NewTLS(c)))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, err = healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
		return err
	}
	if err := call(user); err != nil {
		t.Errorf("gRPC of a client that offers HTTP/1.1 too: %v", err)
	}
	if err := call(&tls.Config{RootCAs: serverPool, NextProtos: user.NextProtos}); err == nil {
		t.Error("the same without a certificate was served")
	}
}

// TestStrangerWhoSaysNothing: a call without a certificate ends if it sends nothing, over either protocol, since only a few may be open.
func TestStrangerWhoSaysNothing(t *testing.T) {
	waitsFor(t, time.Second)
	cert, pool := certificate(t, "server")
	f := serve(t, nil)
	l, err := ListenTLS("127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{cert}})
	if err != nil {
		t.Fatal(err)
	}
	f.serveOn(t, l)
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}, ForceAttemptHTTP2: true}, Timeout: soon}
	defer web.CloseIdleConnections()
	silence, end := io.Pipe()
	defer end.Close()
	r, err := web.Post("https://"+l.Addr().String()+rpc.Membership_Join_FullMethodName, "application/grpc", silence)
	if err != nil {
		t.Fatalf("the call goes on: %v", err)
	}
	_ = r.Body.Close()
}
