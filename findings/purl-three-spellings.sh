#!/usr/bin/env bash
# packageurl-python 0.17.6 (PyPI), packageurl-js 2.0.1 (npm) and packageurl-go 0.1.7 (Go) each write the same package
# URL differently.
#
# Expected: A package URL is canonical, so two bills of materials can be compared as text. All of the project's own
#           libraries produce the same text when they parse a URL and write it again.
# Observed: Python leaves "/" in qualifiers unencoded, and Go encodes it. JavaScript also encodes ":" and leaves "+" in
#           versions unencoded. A Debian package with "+" in its version, or a container image with its registry, gets a
#           different URL depending on the library.
# Output:
#> python: pkg:deb/debian/etcd-server@3.5.30%2Bds1-1?repository_url=localhost:5000/apt
#> javascript: pkg:deb/debian/etcd-server@3.5.30+ds1-1?repository_url=localhost%3A5000%2Fapt
#> go: pkg:deb/debian/etcd-server@3.5.30%2Bds1-1?repository_url=localhost:5000%2Fapt
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
url='pkg:deb/debian/etcd-server@3.5.30%2Bds1-1?repository_url=localhost:5000/apt'

python3 -m pip install --quiet --disable-pip-version-check --target py packageurl-python==0.17.6 2> pip.log
PYTHONPATH=py python3 -c 'import packageurl, sys; print("python:", packageurl.PackageURL.from_string(sys.argv[1]).to_string())' "$url" | tee seen

npm install --silent --no-audit --no-fund --prefix js packageurl-js@2.0.1 > npm.log 2>&1
NODE_PATH=js/node_modules node -e 'console.log("javascript:", require("packageurl-js").PackageURL.fromString(process.argv[1]).toString())' "$url" | tee -a seen

cat > main.go <<'GO'
package main

import (
	"fmt"
	"os"

	"github.com/package-url/packageurl-go"
)

func main() {
	url, err := packageurl.FromString(os.Args[1])
	if err != nil {
		panic(err)
	}
	fmt.Println("go:", url.ToString())
}
GO
export GOPATH="$dir/go" GOFLAGS='-mod=mod -modcacherw'
{ go mod init try && go get github.com/package-url/packageurl-go@v0.1.7; } 2> go.log
go run . "$url" | tee -a seen
diff <(sed -n 's/^#> //p' "$self") seen
