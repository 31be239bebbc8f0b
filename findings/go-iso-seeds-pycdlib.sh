#!/usr/bin/env bash
# Two common ISO 9660 writers for Go, github.com/kdomanski/iso9660 0.4.0 and github.com/diskfs/go-diskfs 1.9.4, create
# cloud-init seed images that pycdlib 1.22.0 (PyPI) cannot open.
#
# Expected: An image with a label and two small files that isoinfo and blkid can read opens in any reader.
# Observed: iso9660 omits the path table that ECMA-119 requires. pycdlib then fails with an IndexError, and bsdtar 3.6.2
#           lists no files and reports no error. A file's serial number (Rock Ridge PX record) must be stored in both
#           byte orders, but go-diskfs writes it in only one.
# Output:
#> iso9660: IndexError: list index out of range
#> go-diskfs: PyCdlibInvalidISO: PX record big and little-endian file serial number do not agree
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"os"
	"strings"

	"github.com/diskfs/go-diskfs"
	"github.com/diskfs/go-diskfs/disk"
	"github.com/diskfs/go-diskfs/filesystem"
	diskfsiso "github.com/diskfs/go-diskfs/filesystem/iso9660"
	"github.com/kdomanski/iso9660"
)

var seed = []string{"meta-data", "user-data"}

func main() {
	writer := must(iso9660.NewWriter())
	defer writer.Cleanup()
	image := must(diskfs.Create("go-diskfs", 1<<20, 2048))
	files := must(image.CreateFilesystem(disk.FilesystemSpec{FSType: filesystem.TypeISO9660}))
	for _, name := range seed {
		check(writer.AddFile(strings.NewReader("{}"), name))
		file := must(files.OpenFile(name, os.O_CREATE|os.O_RDWR))
		must(file.Write([]byte("{}")))
	}
	check(writer.WriteTo(must(os.Create("iso9660")), "cidata"))
	check(files.(*diskfsiso.FileSystem).Finalize(diskfsiso.FinalizeOptions{RockRidge: true, VolumeIdentifier: "cidata"}))
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
GO
export GOPATH="$dir/go" GOFLAGS='-mod=mod -modcacherw'
{ go mod init try && go get github.com/kdomanski/iso9660@v0.4.0 github.com/diskfs/go-diskfs@v1.9.4; } 2> go.log
go run .
python3 -m pip install --quiet --disable-pip-version-check --no-deps --target . pycdlib==1.22.0 2> pip.log
cat > try.py <<'PY'
import pycdlib

for name in "iso9660", "go-diskfs":
    try:
        pycdlib.PyCdlib().open(name)
        print(f"{name}: read")
    except Exception as error:
        print(f"{name}: {type(error).__name__}: {error}")
PY
python3 try.py | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
