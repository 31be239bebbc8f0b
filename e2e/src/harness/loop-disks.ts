/** Provides the empty disks of systemd hosts, as loop devices on sparse files. Requires root. */
import { existsSync, mkdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expectSuccess, runCommand } from './run-command';

export type LoopDisk = {
  /** The serial number that the host sees. */
  readonly id: string;
  readonly device: string;
  /** Destroys the data. Every later read or write fails, and the device's size becomes zero. */
  readonly fail: () => Promise<void>;
};

const losetup = async (...args: readonly string[]): Promise<string> =>
  expectSuccess(`losetup ${args.join(' ')}`, await runCommand(['losetup', ...args], { env: process.env })).stdout;

/**
 * Stores the disks' files in `dir`. Remove the containers before `close`, because they keep their access to the
 * devices, which the kernel then gives to other programs.
 */
export const createLoopDisks = (dir: string) => {
  const devices: string[] = [];
  return {
    /** Creates a disk, or finds the one that an earlier run has kept. */
    add: async (id: string, sizeBytes: number): Promise<LoopDisk> => {
      const file = path.join(dir, id);
      mkdirSync(dir, { recursive: true });
      if (!existsSync(file)) writeFileSync(file, '');
      truncateSync(file, sizeBytes);
      const device = (await losetup('--find', '--nooverlap', '--show', file)).trim();
      devices.push(device);
      // The device inherits this flag from the real disk, and Ceph throttles a hard disk.
      writeFileSync(`/sys/block/${path.basename(device)}/queue/rotational`, '0');
      const fail = async (): Promise<void> => {
        // A write between the two steps extends the file again.
        while (Number(readFileSync(`/sys/block/${path.basename(device)}/size`, 'utf8')) > 0) {
          truncateSync(file, 0);
          await losetup('--set-capacity', device);
        }
      };
      return { id, device, fail };
    },
    close: async (): Promise<void> => {
      if (devices.length > 0) await losetup('--detach', ...devices.splice(0));
      rmSync(dir, { recursive: true, force: true });
    },
  };
};

/**
 * Returns a replacement for `lsblk` that shows only these devices, because a container's /sys also lists the real host's
 * disks. Quorate ignores loop devices, so with `--json --paths` they appear as disks with serial numbers. That
 * requires the package quorate-runtime.
 */
export const renderLsblk = (disks: readonly LoopDisk[]): string => `#!/bin/sh
case "$*" in *' /dev/'*) ;; *) set -- "$@" ${disks.map(({ device }) => device).join(' ')} ;; esac
case "$*" in *--json*) ;; *) exec /usr/bin/lsblk "$@" ;; esac
listing=$(/usr/bin/lsblk "$@") || exit
printf '%s' "$listing" | /usr/lib/quorate-runtime/bin/node --print '
const ids = ${JSON.stringify(Object.fromEntries(disks.map(({ device, id }) => [device, id])))};
const devices = JSON.parse(fs.readFileSync(0, "utf8")).blockdevices.filter(({ kname }) => kname in ids);
JSON.stringify({ blockdevices: devices.map((it) => ({ ...it, type: "disk", model: "Test disk", serial: ids[it.kname] })) })'
`;
