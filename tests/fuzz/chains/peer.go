// The other end of the handshakes of tests/fuzz/chains, and their oracle.
//
// Each line of the input is a chain in JSON. The program shows it twice: to Go's own TLS, whose verdict it prints, and
// to the test, which listens on the port in the argument. The chain is sent as it is, even if it cannot be parsed.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net"
	"os"
)

type trial struct {
	Shown, Trusted [][]byte
	Key            []byte
	Use, Host      string
	Version        uint16
}

type verdict struct {
	Refusal       string // empty if the chain is accepted
	IsPoolDamaged bool   // whether a trusted certificate cannot be parsed, and was left out
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// show presents the chain, and accepts every other end.
func show(t trial, connection net.Conn) {
	defer connection.Close()
	chain := &tls.Certificate{Certificate: t.Shown, PrivateKey: must(x509.ParsePKCS8PrivateKey(t.Key))}
	config := &tls.Config{
		InsecureSkipVerify:   true,
		MinVersion:           t.Version,
		MaxVersion:           t.Version,
		CurvePreferences:     []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521},
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return chain, nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return chain, nil },
	}
	if t.Use == "client" {
		io.Copy(io.Discard, tls.Client(connection, config))
	} else {
		io.Copy(io.Discard, tls.Server(connection, config))
	}
}

// judge verifies the other end.
func judge(t trial, pool *x509.CertPool, own tls.Certificate, connection net.Conn) error {
	defer connection.Close()
	if t.Use == "server" {
		return tls.Client(connection, &tls.Config{RootCAs: pool, ServerName: t.Host}).Handshake()
	}
	config := &tls.Config{Certificates: []tls.Certificate{own}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert}
	return tls.Server(connection, config).Handshake()
}

func main() {
	port, own := os.Args[1], must(tls.LoadX509KeyPair(os.Args[2], os.Args[3]))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for input.More() {
		var t trial
		must(0, input.Decode(&t))
		go show(t, must(net.Dial("tcp", "127.0.0.1:"+port)))
		go show(t, must(net.Dial("tcp", listener.Addr().String())))
		var v verdict
		pool := x509.NewCertPool()
		for _, der := range t.Trusted {
			if certificate, err := x509.ParseCertificate(der); err == nil {
				pool.AddCert(certificate)
			} else {
				v.IsPoolDamaged = true
			}
		}
		if err := judge(t, pool, own, must(listener.Accept())); err != nil {
			v.Refusal = err.Error()
		}
		must(0, output.Encode(v))
	}
}
