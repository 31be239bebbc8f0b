#!/usr/bin/env bash
# github.com/hashicorp/cronexpr 1.1.3 (Go), which schedules Nomad's periodic jobs, drops Sunday from the end of a range
# of weekdays.
#
# Expected: "1-7" and "mon-sun" mean the whole week. Following crontab(5), the README lists 7 as another number for
#           Sunday, and "7" alone does mean Sunday.
# Observed: A range that ends in 7 ends on Saturday. A daily job runs six days a week, and a weekend job runs on one
#           day. Neither expression is rejected. The parser converts 7 to 0, and then changes a range that ends in 0 to
#           end in 6.
# Output:
#> 7: Sun
#> 6,7: Sat Sun
#> 6-7: Sat
#> 1-7: Mon Tue Wed Thu Fri Sat
#> mon-sun: Mon Tue Wed Thu Fri Sat
#> 0-6: Mon Tue Wed Thu Fri Sat Sun
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"fmt"
	"time"

	"github.com/hashicorp/cronexpr"
)

func main() {
	sunday := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	for _, days := range []string{"7", "6,7", "6-7", "1-7", "mon-sun", "0-6"} {
		fmt.Printf("%s:", days)
		schedule := cronexpr.MustParse("0 0 * * " + days)
		for at := schedule.Next(sunday); at.Before(sunday.AddDate(0, 0, 7)); at = schedule.Next(at) {
			fmt.Print(at.Format(" Mon"))
		}
		fmt.Println()
	}
}
GO
export GOPATH="$dir/go" GOFLAGS='-mod=mod -modcacherw'
{ go mod init try && go get github.com/hashicorp/cronexpr@v1.1.3; } 2> go.log
go run . | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
