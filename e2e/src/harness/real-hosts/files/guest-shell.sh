#!/bin/bash
# Runs $COMMAND in a tiny-linux guest, and prints the output on standard error. socat connects this script to the
# guest's serial console. The script uses only built-in commands, because a new process is slow under emulation.
text=
until [[ $text == *[~/]' # '* ]]; do
  if [[ $text == *'login: ' ]]; then echo root; else echo; fi
  # A status above 128 is the timeout, and 1 means that QEMU has exited.
  IFS= read -r -d '' -t 1 text
  (($? != 1)) || exit 1
done

# The quotes keep the echo of the command from matching the marker.
marker=marker$RANDOM
echo "echo $marker'':; $COMMAND; echo $marker'':"
while IFS= read -r line && [[ $line != *$marker:* ]]; do :; done
while IFS=$'\r' read -r line; do
  printf '%s\n' "${line%"$marker":*}" >&2
  [[ $line != *$marker:* ]] || exit 0
done
exit 1
