#!/usr/bin/env bash
# zstandard 0.26.0 (PyPI) can read the output of pzstd only through its stream reader.
#
# Expected: pzstd ships with zstd, and any reader can open its .zst files. pzstd writes a skippable frame (RFC 8878,
#           section 3.1.2) with a size before each frame.
# Observed: decompress() uses the length of the skippable frame as the length of the content and fails. decompressobj()
#           returns no data and reports no error. stream_reader() returns all of the data.
# Output:
#> decompress: ZstdError: decompression error: decompressed 0 bytes; expected 4
#> decompressobj: b''
#> stream_reader: b'content'
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

python3 -m pip install --quiet --disable-pip-version-check --only-binary :all: --target . zstandard==0.26.0 2> pip.log
cat > try.py <<'PY'
import io
import struct

import zstandard

frame = zstandard.ZstdCompressor().compress(b"content")
written = struct.pack("<III", 0x184D2A50, 4, len(frame)) + frame  # This is the layout that pzstd writes.
reader = zstandard.ZstdDecompressor()
for name, read in {
    "decompress": reader.decompress,
    "decompressobj": reader.decompressobj().decompress,
    "stream_reader": lambda data: reader.stream_reader(io.BytesIO(data)).read(),
}.items():
    try:
        print(f"{name}: {read(written)}")
    except zstandard.ZstdError as error:
        print(f"{name}: ZstdError: {error}")
PY
python3 try.py | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
