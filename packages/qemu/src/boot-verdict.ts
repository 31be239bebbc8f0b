/**
 * Decides the result of a boot test from what the test VM has done so far. Pure. A VM that merely keeps running has not
 * booted: firmware also runs an empty boot sector, and waits in its menu indefinitely.
 */

import { formatBytes } from '@quorate/core/text/format';
import type { VerificationOutcome } from '@quorate/core/vm-backups/backup-calls';
import { TINY_GREETING } from './tiny-guest';

/** What a test VM has done since it started. */
export type BootObservation = {
  readonly firmware: 'bios' | 'uefi';
  /** QEMU's run state, such as "running" or "guest-panicked". */
  readonly status: string;
  /** The end of the serial output, without control characters. */
  readonly consoleText: string;
  /** True if the BIOS has started a boot sector. */
  readonly hasStartedBootSector: boolean;
  readonly resets: number;
  readonly writtenBytes: number;
  readonly elapsedMs: number;
  /** The time since the VM last used its disks or its console. */
  readonly idleMs: number;
  /** The time since `writtenBytes` reached `OS_WRITE_BYTES`, or null if it has not. */
  readonly sinceOsWriteMs: number | null;
};

/** `message` describes what was observed. */
export type BootVerdict = { readonly outcome: VerificationOutcome; readonly message: string };

/** Boot loaders write a few KiB of status. Writing this much takes an operating system with a mounted file system. */
export const OS_WRITE_BYTES = 2 ** 20;
/** Ends the test of a guest that writes a lot, which limits the space that the test needs. */
const MAX_WRITE_BYTES = 2 ** 30;
const WATCH_SECONDS = 30;
const IDLE_TIMEOUT_MS = 120_000;
const TOTAL_TIMEOUT_MS = 900_000;
/** The UEFI shell also prints its prompt while it runs a startup script, which may start the guest. */
const SHELL_IDLE_MS = 3_000;
/** On a first UEFI boot, shim creates the boot entries and then resets a VM that has a TPM. */
const MAX_RESETS = 1;

/** Returns the result, or null if the test must continue. */
export const decideBootVerdict = (seen: BootObservation): BootVerdict | null => {
  const { firmware, status, consoleText, idleMs, sinceOsWriteMs } = seen;
  const pass = (message: string): BootVerdict => ({ outcome: 'passed', message });
  const fail = (message: string): BootVerdict => ({ outcome: 'failed', message });
  const hasNoBootDevice =
    firmware === 'bios'
      ? status !== 'running' && !seen.hasStartedBootSector
      : consoleText.includes('BdsDxe: No bootable option') || (/Shell> *$/.test(consoleText) && idleMs > SHELL_IDLE_MS);
  if (hasNoBootDevice) {
    const qualifier = consoleText.includes('Access Denied') ? ' that Secure Boot accepts' : '';
    return fail(`the firmware found no bootable disk${qualifier}`);
  }
  if (status === 'shutdown' || seen.resets > MAX_RESETS)
    return fail('the test VM reset or powered off during its boot');
  if (status !== 'running') return fail(`the test VM stopped during its boot (${status})`);
  if (consoleText.includes(TINY_GREETING))
    return pass('the test VM booted and printed its startup message on the serial console');
  if (/ login: *$/m.test(consoleText))
    return pass('the test VM booted and showed a login prompt on the serial console');
  if (seen.writtenBytes >= MAX_WRITE_BYTES)
    return pass(`the guest wrote ${formatBytes(seen.writtenBytes)} to its disks without a panic`);
  if (sinceOsWriteMs !== null)
    return sinceOsWriteMs > WATCH_SECONDS * 1_000
      ? pass(
          `the guest wrote ${formatBytes(seen.writtenBytes)} to its disks and ran for ${WATCH_SECONDS} s without a panic, but showed no login prompt on the serial console`,
        )
      : null;
  return idleMs > IDLE_TIMEOUT_MS || seen.elapsedMs > TOTAL_TIMEOUT_MS
    ? {
        outcome: 'inconclusive',
        message:
          'the boot test is inconclusive: no guest showed a login prompt on the serial console or wrote to the disks',
      }
    : null;
};
