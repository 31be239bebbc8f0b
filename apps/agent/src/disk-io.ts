/** Finds out whether this node's VMs can use io_uring and an I/O thread, and keeps the result up to date. */
import { join } from 'node:path';
import { toAppError } from '@quorate/core/errors/app-error';
import { MAX_DISK_IO_FAILURE_LENGTH } from '@quorate/core/nodes/pool-file-system';
import { createLatch, withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import { BOOT_TEST_DIR } from '@quorate/qemu/boot-test';
import { type DiskIoSupport, findIoThreadFailure, readIoUringRestriction, testIoUring } from '@quorate/qemu/disk-io';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import type { Launcher } from '@quorate/qemu/launcher';
import type { Qemu } from '@quorate/qemu/probe';
import type { AgentContext } from './context';

const TEST_TIMEOUT_MS = 30_000;
const CHECK_EVERY_MS = 60_000;
/** A test starts a QEMU process, so a failed test is repeated rarely. */
const RETEST_AFTER_MS = 600_000;

/** Creates the probe. Call `start` after the boot tests of a previous agent were removed. */
export const createDiskIoProbe = (
  { clock, dir, logger, searchPath, signal }: Pick<AgentContext, 'clock' | 'dir' | 'logger' | 'searchPath' | 'signal'>,
  { qemu, launcher }: { readonly qemu: Qemu | null; readonly launcher: Launcher },
) => {
  const firstTest = createLatch<void>();
  let current: DiskIoSupport | null = null;
  let testFailure: string | null = null;
  let nextTestAtMs = clock.monotonic();

  const testIfDue = async ({ system }: Qemu): Promise<void> => {
    if (clock.monotonic() < nextTestAtMs) return;
    const test = { system, launcher, tool: createDiskTool(searchPath), parentDir: join(dir, BOOT_TEST_DIR) };
    testFailure = await testIoUring(test, withTimeout(signal, TEST_TIMEOUT_MS)).catch(
      (error: unknown) => `the test of io_uring failed: ${toAppError(error).message}`,
    );
    nextTestAtMs = testFailure === null ? Number.POSITIVE_INFINITY : clock.monotonic() + RETEST_AFTER_MS;
  };
  const refresh = async (): Promise<DiskIoSupport | null> => {
    if (qemu === null) return null;
    const ioUringFailure = (await readIoUringRestriction(qemu)) ?? testFailure;
    current = {
      ioUringFailure: ioUringFailure?.slice(0, MAX_DISK_IO_FAILURE_LENGTH) ?? null,
      ioThreadFailure: findIoThreadFailure(qemu),
    };
    return current;
  };
  return {
    start: (): void => {
      if (qemu === null) return;
      const run = () =>
        testIfDue(qemu)
          .then(async () => void (await refresh()))
          .finally(firstTest.resolve);
      runLoop({ name: 'disk-io-test', everyMs: CHECK_EVERY_MS, clock, logger, signal, run });
    },
    /** Returns the last result. It is null until the first test has finished, and on a node without QEMU. */
    peek: (): DiskIoSupport | null => current,
    /** Waits for the first test. Reads the kernel's setting again, because it can change at any time. */
    read: (): Promise<DiskIoSupport | null> => (qemu === null ? refresh() : firstTest.wait(signal).then(refresh)),
  };
};
