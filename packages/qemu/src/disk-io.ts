/** Tests which of QEMU's faster ways to access disks a node can use. See "Disk I/O" in apps/agent/src/vms/DESIGN.md. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { mkdir } from '@quorate/kit/isolated-fs';
import type { DiskTool } from './disk-tool';
import { findGuestAccessProblem } from './guest-access-test';
import type { Launcher } from './launcher';
import type { Qemu } from './probe';
import { removeRunDirectory } from './remove-run-directory';

/** Each field is the reason why the node's VMs do not use a feature, as a clause that follows "because", or null. */
export type DiskIoSupport = { readonly ioUringFailure: string | null; readonly ioThreadFailure: string | null };

type IoUringTest = {
  readonly system: string;
  readonly launcher: Launcher;
  readonly tool: Pick<DiskTool, 'create'>;
  /** The test creates and removes a subdirectory here. */
  readonly parentDir: string;
};

/**
 * QEMU 7.2.22 aborts when an NBD client disconnects from a disk in an I/O thread, which every live backup does.
 * Versions 8 and 9 are not tested.
 */
const MIN_IO_THREAD_MAJOR = 10;

/** Returns why disks get no I/O thread with this QEMU, or null. */
export const findIoThreadFailure = ({ version }: Pick<Qemu, 'version'>): string | null =>
  Number.parseInt(version, 10) >= MIN_IO_THREAD_MAJOR
    ? null
    : `live backups with an I/O thread require QEMU ${MIN_IO_THREAD_MAJOR}, and this host has QEMU ${version}`;

/**
 * With io_uring, these versions can leave a request unsubmitted, and then hang together with their guest. The fix is
 * "block/io_uring: avoid potentially getting stuck after resubmit" in QEMU's stable releases of December 2025.
 */
const HANGS_WITH_IO_URING = /^(\d\.|10\.0\.[0-6]\b|10\.1\.[0-2]\b)/;

/** Returns why QEMU's version or the kernel's current setting, which Linux 6.6 added, rules out io_uring, or null. */
export const readIoUringRestriction = async ({ version }: Pick<Qemu, 'version'>): Promise<string | null> => {
  if (HANGS_WITH_IO_URING.test(version)) return `QEMU ${version} can hang with io_uring`;
  const value = (await readFileIfExists('/proc/sys/kernel/io_uring_disabled'))?.trim() ?? '0';
  return value === '0' ? null : `the sysctl kernel.io_uring_disabled is ${value}`;
};

/**
 * Writes to a disk with io_uring from a QEMU process that has the sandbox and the user of a VM. The test fails if QEMU
 * was built without io_uring, or if the kernel or a container forbids it.
 *
 * @returns Why the test failed, or null.
 * @throws The errors of the launcher and of the disk tool.
 */
export const testIoUring = async (test: IoUringTest, signal: AbortSignal): Promise<string | null> => {
  const { system, launcher, tool, parentDir } = test;
  const id = randomUUID();
  const dir = join(parentDir, id);
  const path = join(dir, 'disk.qcow2');
  await mkdir(dir, { recursive: true, mode: 0o700 });
  try {
    await tool.create({ path, format: 'qcow2', sizeBytes: 2 ** 20, base: null }, signal);
    const access = { isDirect: false, aio: 'io_uring' } as const;
    const problem = await findGuestAccessProblem({ system, launcher, id, dir, path, ...access }, signal);
    return problem && `with io_uring, ${problem}`;
  } finally {
    await removeRunDirectory(dir);
  }
};
