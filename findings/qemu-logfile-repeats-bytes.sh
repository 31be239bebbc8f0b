#!/usr/bin/env bash
# QEMU 7.2 and 10.0: a socket character device with "logfile=" is the back end of a serial port, and its client reads
# more slowly than the guest writes. The script uses the installed QEMU, and writes to the port with the qtest protocol.
#
# Expected: The log file and the client get the same bytes.
# Observed: A byte that does not fit into the socket is logged, and is logged again when the serial port repeats the
#           write. The client gets each byte once.
# Output:
#> client has the text: True
#> log has the text: False
#> log has the text without its repeated bytes: True
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
seen=$(cd "$dir" && python3 - <<'PYTHON'
import itertools, socket, subprocess

listener = socket.socket(socket.AF_UNIX)
listener.bind('serial.sock')
listener.listen()
qemu = subprocess.Popen(
    ['qemu-system-x86_64', '-S', '-nodefaults', '-display', 'none', '-qtest', 'stdio', '-qtest-log', 'none',
     '-chardev', 'socket,id=serial,path=serial.sock,logfile=log', '-serial', 'chardev:serial'],
    stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
client, _ = listener.accept()
client.settimeout(10)

def run(command):
    print(command, file=qemu.stdin, flush=True)
    return qemu.stdout.readline().split()[-1]

text = b'abcdefghij' * 300
received = b''
for byte in text:
    run(f'outb 0x3f8 {byte}')
    # Like a driver, wait until the transmitter is empty. The client reads only then.
    while not int(run('inb 0x3fd'), 16) & 0x40:
        client.settimeout(0.1)
        try:
            received += client.recv(65536)
        except TimeoutError:
            pass
qemu.terminate()
qemu.wait()
received += b''.join(iter(lambda: client.recv(65536), b''))
log = open('log', 'rb').read()
print('client has the text:', received == text)
print('log has the text:', log == text)
print('log has the text without its repeated bytes:', bytes(byte for byte, _ in itertools.groupby(log)) == text)
PYTHON
)
echo "$seen"
diff <(sed -n 's/^#> //p' "$0") <(echo "$seen")
