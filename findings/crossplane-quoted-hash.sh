#!/usr/bin/env bash
# crossplane 0.5.8 (PyPI), NGINX's own parser and writer for its configuration, writes a quoted "#" without quotes,
# which turns the argument into a comment.
#
# Expected: build(parse(file)) means the same to nginx as the original file. Arguments are quoted again where necessary,
#           as they are when they contain a space, a ";" or a brace.
# Observed: crossplane does not quote an argument that starts with "#". The rest of the line becomes a comment,
#           including the ";" that ends the directive. The next directive then becomes arguments of this directive.
#           Neither writing the file nor parsing it again reports an error.
# Output:
#> read: set [$colour, #c00] | listen [80]
#> written: set $colour #c00; | listen 80;
#> read again: set [$colour, listen, 80]
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

python3 -m pip install --quiet --disable-pip-version-check --no-deps --target . crossplane==0.5.8 2> pip.log
cat > try.py <<'PY'
import crossplane

def read(text):
    with open("nginx.conf", "w") as file:
        file.write(text)
    return crossplane.parse("nginx.conf", strict=False, check_ctx=False, check_args=False)["config"][0]["parsed"]

def show(directives):
    return " | ".join(f"{each['directive']} [{', '.join(each['args'])}]" for each in directives if each['directive'] != '#')

first = read('set $colour "#c00";\nlisten 80;\n')
written = crossplane.build(first)
print("read:", show(first))
print("written:", " | ".join(written.splitlines()))
print("read again:", show(read(written + "\n")))
PY
python3 try.py | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
