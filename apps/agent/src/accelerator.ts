/**
 * Chooses between KVM and emulation for this node's VMs, and keeps testing KVM.
 *
 * Only a successful test is stored. A node on which KVM has worked never returns to emulation automatically. If KVM
 * fails there, VMs fail to start with QEMU's error.
 */
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Config } from '@quorate/core/config/schema';
import { MAX_KVM_FAILURE_LENGTH } from '@quorate/core/nodes/node';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import { runLoop } from '@quorate/kit/loop';
import { findKvmBootProblem, findKvmDeviceProblem, hasHardwareVirtualization, type Qemu } from '@quorate/qemu/probe';
import type { AgentContext } from './context';

type Accelerator = {
  /** The installed QEMU. Its `accel` changes from `tcg` to `kvm` when KVM starts to work. */
  readonly qemu: Qemu | null;
  /** Returns why KVM does not work, or null if KVM works or emulation is configured. */
  readonly getFailure: () => string | null;
};

const DEVICE_CHECK_EVERY_MS = 10_000;
/** A test guest that hangs occupies a CPU, so the delay doubles after each failure. */
const BOOT_RETRY = { firstMs: 5_000, maxMs: 600_000 };

/** Starts the tests. Waits for the first test only if its result decides the accelerator. */
export const startAccelerator = async (
  { clock, dir, logger, signal }: Pick<AgentContext, 'clock' | 'dir' | 'logger' | 'signal'>,
  { installed, setting }: { readonly installed: Qemu | null; readonly setting: Config['node']['accel'] },
  probes = { findKvmDeviceProblem, findKvmBootProblem, hasHardwareVirtualization },
): Promise<Accelerator> => {
  const marker = join(dir, 'kvm-verified');
  if (setting === 'tcg') await rm(marker, { force: true });
  if (setting === 'tcg' || installed === null) return { qemu: installed, getFailure: () => null };

  const qemu = { ...installed };
  if (setting === 'kvm' || existsSync(marker)) qemu.accel = 'kvm';
  let failure: string | null = null;
  let bootProblem: string | null = null;
  let nextBootAtMs = setting === 'kvm' ? Number.POSITIVE_INFINITY : clock.monotonic();
  let retryDelayMs = BOOT_RETRY.firstMs;

  const testBootIfDue = async (): Promise<string | null> => {
    if (clock.monotonic() < nextBootAtMs) return bootProblem;
    bootProblem = await probes.findKvmBootProblem(installed, dir, signal);
    // A CPU without hardware virtualization would fail the test again.
    const isFinal = bootProblem === null || !(await probes.hasHardwareVirtualization());
    nextBootAtMs = isFinal ? Number.POSITIVE_INFINITY : clock.monotonic() + retryDelayMs;
    retryDelayMs = Math.min(2 * retryDelayMs, BOOT_RETRY.maxMs);
    return bootProblem;
  };
  const test = async (): Promise<void> => {
    const reason = (await probes.findKvmDeviceProblem()) ?? (await testBootIfDue());
    if (reason === null) qemu.accel = 'kvm';
    if (reason === null && failure !== null) logger.info('kvm has become available');
    else if (reason !== failure) logger.warn({ reason, accel: qemu.accel }, 'kvm is not available');
    failure = reason;
  };
  const run = async (): Promise<void> => {
    await test();
    if (failure === null && !existsSync(marker)) await writeFileAtomic(marker, '');
  };

  if (qemu.accel === 'tcg') await test();
  runLoop({ name: 'kvm-test', everyMs: DEVICE_CHECK_EVERY_MS, clock, logger, signal, run });
  return { qemu, getFailure: () => failure?.slice(0, MAX_KVM_FAILURE_LENGTH) ?? null };
};
