#!/usr/bin/env bash
# etcd 3.6 and 3.7 reject every client if the certificate revocation list (CRL) is not a version 2 list in DER format.
# etcd 3.5 accepts the same file. The script tests the server's listener in go.etcd.io/etcd/client/pkg/v3.
#
# Expected: In every etcd version, --client-crl-file accepts the output of `openssl ca -gencrl`, and an unreadable list
#           prevents the server from starting.
# Observed: etcd 3.5 accepts PEM, DER, and the version 1 list that openssl writes when its configuration has no
#           crl_extensions. Later versions parse the file with Go's ParseRevocationList instead of ParseCRL. The server
#           starts, and then every handshake fails, although the list revokes no certificate.
# Output:
#> 3.5.36 v1.der: accepted
#> 3.5.36 v2.pem: accepted
#> 3.5.36 v2.der: accepted
#> 3.6.17 v1.der: x509: unsupported crl version
#> 3.6.17 v2.pem: x509: malformed crl
#> 3.6.17 v2.der: accepted
#> 3.7.4 v1.der: x509: unsupported crl version
#> 3.7.4 v2.pem: x509: malformed crl
#> 3.7.4 v2.der: accepted
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

# The same certificate serves as the CA, the server certificate and the client certificate.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=localhost \
  -addext subjectAltName=IP:127.0.0.1 -addext keyUsage=digitalSignature,keyCertSign,cRLSign 2> openssl.log
touch index.txt
printf '%s\n' '[here]' database=index.txt default_md=sha256 default_crl_days=9 '[v2]' authorityKeyIdentifier=keyid > ca.cnf
revocations() { openssl ca -gencrl -config ca.cnf -name here -keyfile key.pem -cert cert.pem "$@" 2>> openssl.log; }
revocations | openssl crl -outform der -out v1.der
revocations -crlexts v2 -out v2.pem
openssl crl -in v2.pem -outform der -out v2.der

cat > main.go <<'GO'
package main

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

func main() {
	result := make(chan string, 1)
	inner, _ := net.Listen("tcp", "127.0.0.1:0")
	listener, err := transport.NewTLSListener(inner, &transport.TLSInfo{
		CertFile: "cert.pem", KeyFile: "key.pem", TrustedCAFile: "cert.pem", ClientCertAuth: true, CRLFile: os.Args[1],
		HandshakeFailure: func(_ *tls.Conn, err error) { result <- err.Error() },
	})
	if err != nil {
		panic(err)
	}
	go func() {
		if _, err := listener.Accept(); err == nil {
			result <- "accepted"
		}
	}()
	certificate, _ := tls.LoadX509KeyPair("cert.pem", "key.pem")
	go tls.Dial("tcp", inner.Addr().String(), &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{certificate}})
	fmt.Println(<-result)
}
GO
export GOPATH="$dir/go" GOFLAGS='-mod=mod -modcacherw'
for version in 3.5.36 3.6.17 3.7.4; do
  rm -f go.mod go.sum
  go mod init try 2> go.log
  go get "go.etcd.io/etcd/client/pkg/v3@v$version" 2>> go.log
  go build -o try . 2>> go.log
  for list in v1.der v2.pem v2.der; do echo "$version $list: $(./try $list)"; done
done | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
