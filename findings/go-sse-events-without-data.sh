#!/usr/bin/env bash
# Two clients for server-sent events, github.com/launchdarkly/eventsource 1.14.2 and github.com/tmaxmax/go-sse 0.12.0
# (Go), deliver events that the server did not send.
#
# Expected: A block without a "data" field sets the retry time or the last event ID and is not an event, as the HTML
#           standard specifies (section 9.2.6, "dispatch the event").
# Observed: eventsource delivers an event with empty data for every such block. go-sse does so for every such block
#           except "retry". Code that decodes JSON fails on the first keep-alive block. Comments are safe in both
#           clients. httpx-sse 0.4.3 (PyPI), r3labs/sse 2.10.0 (Go), fetch-event-stream 0.1.6 (npm) and
#           @microsoft/fetch-event-source 2.0.1 (npm) behave like eventsource. @microsoft/fetch-event-source also
#           delivers an event for a comment.
# Output:
#> ": alive": eventsource 0, go-sse 0
#> "retry: 2000": eventsource 1, go-sse 0
#> "id: 7": eventsource 1, go-sse 1
#> "event: alive": eventsource 1, go-sse 1
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"fmt"
	"strings"

	"github.com/launchdarkly/eventsource"
	"github.com/tmaxmax/go-sse"
)

func main() {
	for _, block := range []string{": alive", "retry: 2000", "id: 7", "event: alive"} {
		first, second := 0, 0
		decoder := eventsource.NewDecoder(strings.NewReader(block + "\n\n"))
		for _, err := decoder.Decode(); err == nil; _, err = decoder.Decode() {
			first++
		}
		for _, err := range sse.Read(strings.NewReader(block+"\n\n"), nil) {
			if err == nil {
				second++
			}
		}
		fmt.Printf("%q: eventsource %d, go-sse %d\n", block, first, second)
	}
}
GO
export GOPATH="$dir/go" GOFLAGS='-mod=mod -modcacherw'
{ go mod init try && go get github.com/launchdarkly/eventsource@v1.14.2 github.com/tmaxmax/go-sse@v0.12.0; } 2> go.log
go run . | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
