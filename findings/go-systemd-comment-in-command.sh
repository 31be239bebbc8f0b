#!/usr/bin/env bash
# github.com/coreos/go-systemd/v22 22.8.0 (Go) parses a command argument that follows a comment as a separate option.
#
# Expected: unit.Deserialize reads a multi-line command as systemd does, and skips comment lines inside it
#           (systemd.syntax(7)).
# Observed: The parser treats the comment as the end of the command, and the next line starts a new option. No error is
#           reported if that line contains "=", as the arguments of most daemons do. systemd 252 runs the whole command
#           (`systemd-analyze verify` reports no unknown key).
# Output:
#> ExecStart = "/usr/bin/etcd \\\n# on its own disk"
#> --data-dir = "/data/etcd"
#> Restart = "always"
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > etcd.service <<'UNIT'
[Service]
ExecStart=/usr/bin/etcd \
# on its own disk
  --data-dir=/data/etcd
Restart=always
UNIT
cat > main.go <<'GO'
package main

import (
	"fmt"
	"os"

	"github.com/coreos/go-systemd/v22/unit"
)

func main() {
	options, err := unit.Deserialize(os.Stdin)
	if err != nil {
		panic(err)
	}
	for _, option := range options {
		fmt.Printf("%s = %q\n", option.Name, option.Value)
	}
}
GO
export GOPATH="$dir/go" GOFLAGS='-mod=mod -modcacherw'
{ go mod init try && go get github.com/coreos/go-systemd/v22@v22.8.0; } 2> go.log
go run . < etcd.service | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
