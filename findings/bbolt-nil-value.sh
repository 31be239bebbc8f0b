#!/usr/bin/env bash
# go.etcd.io/bbolt 1.5.0 (Go) reports a key with a nil value as missing until the transaction that wrote it commits.
#
# Expected: Put(key, nil) stores an empty value, and Get returns an empty slice from then on. As documented, a nil
#           result means that the key does not exist.
# Observed: Get returns nil inside the transaction and an empty slice after the commit. A cursor sees the key at all
#           times. Code that checks for a key in the transaction that wrote it gets the wrong result, but only for keys
#           whose values do not matter, such as index keys.
# Output:
#> in the transaction: there = false, keys = 1
#> after the commit: there = true, keys = 1
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"fmt"

	"go.etcd.io/bbolt"
)

func show(when string, bucket *bbolt.Bucket) error {
	keys := 0
	there := bucket.Get([]byte("key")) != nil
	err := bucket.ForEach(func(_, _ []byte) error { keys++; return nil })
	fmt.Printf("%s: there = %v, keys = %d\n", when, there, keys)
	return err
}

func main() {
	db, err := bbolt.Open("db", 0o600, nil)
	if err != nil {
		panic(err)
	}
	db.Update(func(tx *bbolt.Tx) error {
		bucket, _ := tx.CreateBucket([]byte("index"))
		bucket.Put([]byte("key"), nil)
		return show("in the transaction", bucket)
	})
	db.View(func(tx *bbolt.Tx) error { return show("after the commit", tx.Bucket([]byte("index"))) })
}
GO
export GOPATH="$dir/go" GOFLAGS='-mod=mod -modcacherw'
{ go mod init try && go get go.etcd.io/bbolt@v1.5.0; } 2> go.log
go run . | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
