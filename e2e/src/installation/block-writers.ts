/**
 * Guests that write numbered blocks, and the record of the writes that they have acknowledged.
 *
 * A guest continues behind the last block on its disk, and each block names the boot that wrote it. A number is
 * therefore acknowledged twice only if a flushed write was lost, or if the VM wrote from two places.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import type { SystemdHost } from '../harness/systemd-hosts';

const BLOCK_BYTES = 4_096;
/** The blocks start behind the partitions of `tiny-linux`. */
export const FIRST_BYTE = 64 * 2 ** 20;
const MAX_BLOCKS = 2 ** 15;
export const WRITER_DISK_BYTES = FIRST_BYTE + MAX_BLOCKS * BLOCK_BYTES;
export const WRITE_PAUSE_SECONDS = 1;
const SCAN_INTERVAL_MS = 100;

/**
 * The user data of a writer, which runs on every boot. A live migration can split a line between two logs, so the
 * acknowledgment repeats the number.
 */
export const WRITER_SCRIPT = `#!/bin/sh
name=$(hostname) boot=$(date +%s) first=${FIRST_BYTE / BLOCK_BYTES} next=0 step=${MAX_BLOCKS / 2}
while [ $step -gt 0 ]; do
  dd if=/dev/vda of=/tmp/block bs=${BLOCK_BYTES} skip=$((first + next + step - 1)) count=1 status=none || exit
  [ -z "$(tr -d '\\0' < /tmp/block)" ] || next=$((next + step))
  step=$((step / 2))
done
while sleep ${WRITE_PAUSE_SECONDS}; do
  echo "$next $boot" > /tmp/block
  dd if=/tmp/block of=/dev/vda bs=${BLOCK_BYTES} seek=$((first + next)) conv=sync,notrunc,fsync status=none || continue
  echo "flushed $name $next $boot $next." > /dev/ttyS0
  next=$((next + 1))
done
`;
const ACKNOWLEDGMENT = /flushed (\S+) (\d+) (\d+) \2\./g;

/** `seenAtMs` is the value of `performance.now()` at which the test first saw the acknowledgment. */
type Write = {
  readonly number: number;
  readonly boot: string;
  readonly host: string;
  readonly seenAtMs: number;
};

/** Returns the directory of the VMs of a replica's node, as the test sees it. */
export const getVmsDir = (host: SystemdHost): string => path.join(host.getRootDir(), 'var/lib/quorate/node/vms');

/** Follows the console logs of all VMs from outside their hosts, so that it also sees a partitioned host. */
export const watchWrites = (hosts: readonly SystemdHost[]) => {
  const writesByVm = new Map<string, Map<string, Write>>();
  const sizes = new Map<string, number>();
  const scanLog = (host: SystemdHost, vmId: string): void => {
    const file = path.join(getVmsDir(host), vmId, 'console.log');
    const size = statSync(file, { throwIfNoEntry: false })?.size;
    const knownSize = sizes.get(`${host.name}/${vmId}`) ?? 0;
    if (size === undefined || size === knownSize) return;
    // The overlap completes a line that was only partly written.
    const text = readFileSync(file).toString('latin1', size < knownSize ? 0 : Math.max(0, knownSize - 100));
    sizes.set(`${host.name}/${vmId}`, size);
    for (const [, vm = '', number, boot = ''] of text.matchAll(ACKNOWLEDGMENT)) {
      const writes = writesByVm.get(vm) ?? new Map<string, Write>();
      writesByVm.set(vm, writes);
      if (!writes.has(`${number} ${boot}`))
        writes.set(`${number} ${boot}`, { number: Number(number), boot, host: host.name, seenAtMs: performance.now() });
    }
  };
  const scan = (): void => {
    for (const host of hosts) {
      try {
        for (const vmId of readdirSync(getVmsDir(host))) scanLog(host, vmId);
      } catch {
        // The host is off or is not a node yet, or a VM has just left it.
      }
    }
  };
  const timer = setInterval(scan, SCAN_INTERVAL_MS);
  return {
    /** Returns the acknowledged writes of a VM, in the order in which they were seen. */
    list: (vm: string): Write[] => [...(writesByVm.get(vm)?.values() ?? [])],
    close: () => clearInterval(timer),
  };
};

/**
 * Returns the acknowledged writes that a disk lacks. Of two writes with one number, at least one is returned.
 *
 * @param disk - The disk's content from `FIRST_BYTE`, without its zero bytes.
 */
export const findLostWrites = (writes: readonly Write[], disk: string): Write[] => {
  const blocks = disk.split('\n');
  return writes.filter(({ number, boot }) => blocks[number] !== `${number} ${boot}`);
};

/** Returns the longest time between two writes in milliseconds, from the last write before `sinceMs`. */
export const findLongestGapMs = (writes: readonly Write[], sinceMs: number): number =>
  Math.max(
    0,
    ...writes.map(({ seenAtMs }, index) =>
      seenAtMs < sinceMs ? 0 : seenAtMs - (writes[index - 1]?.seenAtMs ?? sinceMs),
    ),
  );
