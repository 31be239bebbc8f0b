"""Runs the four boot stages of cloud-init in forks of one Python process.

Importing cloud-init takes about 6 CPU seconds under emulation, and Debian 12 does it once per stage. cloud-init 24.3
avoids that cost in a similar way. Each stage's unit writes its arguments to one FIFO, and reads the exit status from
another.
"""
import os
import sys

from cloudinit.cmd.main import main

for _ in range(4):
    with open("/run/cloud-init-stages/request") as request:
        sys.argv = ["cloud-init", *request.read().split()]
    if os.fork() == 0:
        sys.exit(main())
    status = os.waitstatus_to_exitcode(os.wait()[1])
    with open("/run/cloud-init-stages/response", "w") as response:
        print(status, file=response)
