/**
 * Runs a VM's periodic work: collecting metrics, trimming the console log, detecting a frozen QEMU or a stalled
 * guest, and polling the guest agent.
 */

import { join } from 'node:path';
import { SAMPLE_EVERY_MS } from '@quorate/core/api/history-metrics';
import { GUEST_AGENT_WAIT_MS, getMaxBootWaitMs } from '@quorate/core/vms/start-order';
import { findDisk, getAttachedDisks } from '@quorate/core/vms/vm-disks';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { FILES } from '@quorate/qemu/arguments';
import { type DiskWait, getPollDelayMs, readDiskActivity, trackDiskWait } from '@quorate/qemu/disk-waits';
import { readDiskCounters } from '@quorate/qemu/disks';
import { createGuestMetricsReader, type GuestMetricsReader } from '@quorate/qemu/guest-metrics';
import { readProcessUsage } from '@quorate/qemu/process';
import type { ActiveRun } from './active-run';
import { DEVICES, startDeviceSync } from './devices/table';
import { reserveSpace } from './full-pool';
import { startGuestAgent } from './guest-agent';
import { findPoolOutage } from './lost-pools';
import type { ManagedVm } from './managed-vm';
import { getVmMetrics } from './samples';

/** QEMU responds within milliseconds, unless it is frozen or is waiting for unresponsive storage. */
const UNRESPONSIVE_AFTER_MS = 5_000;
/** An HA VM is restarted if QEMU has sent nothing for this many samples in a row, which takes 40 to 50 seconds. */
const FROZEN_AFTER_SAMPLES = 4;
const BOOT_POLL_MS = 500;
const DISK_POLL_MS = 5_000;

/** Aligns all VMs to the same instant, so that the agent wakes up once and reads the network counters once. */
const getAlignedDelayMs = (nowMs: number, everyMs: number): number => everyMs * 1.5 - ((nowMs + everyMs / 2) % everyMs);

/** Samples the VM's current process in the background, until the process exits or the agent stops. */
export const startSampling = (vm: ManagedVm): void => {
  const { activeRun } = vm;
  if (activeRun === null) return;
  startDeviceSync(vm, activeRun);
  const { clock, logger } = vm.context;
  activeRun.guestAgent = startGuestAgent({
    clock,
    launcher: vm.context.launcher,
    logger: logger.child({ vm: vm.record.spec.name }),
    signal: activeRun.tracking.signal,
    socketPath: join(vm.dir, FILES.guestAgent),
    isNewProcess: vm.transientState === 'starting',
    getMonitor: () => activeRun.qmp,
    getMacs: () => activeRun.run.spec.nics.map(({ mac }) => mac),
    onReportChange: vm.context.onStatusChange,
  });
  const logFailure = (err: unknown): void =>
    logger.debug({ vm: vm.record.spec.name, err }, 'failed to collect VM metrics');
  const readGuestMetrics = createGuestMetricsReader(activeRun.process.pid);
  let sampling: Promise<void> | null = null;
  let frozenSamples = 0;
  let messageCount: number | undefined;
  const loop = async (): Promise<void> => {
    for (;;) {
      // Trimming does not wait for the sample, which can block indefinitely.
      await (async () => vm.serial.trim())().catch(logFailure);
      // The time for which a backup explains QEMU's silence ends without an event. See `isWaitingForBackup`.
      if (vm.transientState === 'unresponsive') vm.context.onStatusChange();
      // A QEMU that only responds late, as on an overloaded host, is also `unresponsive`, but its guest runs.
      const isSilent = activeRun.qmp?.countMessages() === messageCount;
      messageCount = activeRun.qmp?.countMessages();
      frozenSamples = isSilent && isFrozenHaVm(vm, activeRun) ? frozenSamples + 1 : 0;
      if (frozenSamples === FROZEN_AFTER_SAMPLES) killFrozenVm(vm);
      if (sampling === null)
        sampling = takeSample(vm, activeRun, readGuestMetrics)
          .catch(logFailure)
          .finally(() => {
            sampling = null;
          });
      await clock.sleep(getAlignedDelayMs(clock.monotonic(), SAMPLE_EVERY_MS), activeRun.tracking.signal);
    }
  };
  void loop().catch(() => undefined);
  void watchDisks(vm, activeRun).catch(() => undefined);
};

/** Returns true if QEMU is silent, and neither an operation, its storage, its backup nor its watchdog explains that. */
const isFrozenHaVm = (vm: ManagedVm, { run }: ActiveRun): boolean =>
  run.spec.ha &&
  vm.isIdle &&
  vm.transientState === 'unresponsive' &&
  vm.status().state === 'unresponsive' &&
  vm.context.claims?.describe?.(run.spec.id).state === undefined &&
  findPoolOutage(vm) === undefined;

/** The replicas then restart the VM as after a crash. */
const killFrozenVm = (vm: ManagedVm): void =>
  void vm
    .terminate({ state: 'crashed', detail: 'QEMU had stopped responding, and was killed', needsReport: true })
    .catch((err: unknown) => vm.context.logger.error({ vm: vm.record.spec.name, err }, 'failed to kill QEMU'));

/** Keeps `activeRun.stall` current. Rejects when the process exits or the agent stops. */
const watchDisks = async (vm: ManagedVm, activeRun: ActiveRun): Promise<never> => {
  const { clock, onStatusChange } = vm.context;
  let waits: DiskWait[] = [];
  for (;;) {
    const delaysMs = waits.flatMap((wait) => getPollDelayMs(wait) ?? []);
    const delayMs = delaysMs.length > 0 ? Math.min(...delaysMs) : getAlignedDelayMs(clock.monotonic(), DISK_POLL_MS);
    await clock.sleep(delayMs, activeRun.tracking.signal);
    const { qmp, run } = activeRun;
    const disks = { slots: getAttachedDisks(run.spec).map(({ slot }) => slot), cpus: run.spec.cpus };
    // The status of an instant restore already reports a guest that waits for its backup.
    const isWatched = qmp !== null && vm.record.state === 'running' && !vm.restore.mayBlockQemu(vm.record.spec);
    const activities = isWatched ? await readDiskActivity(qmp, disks).catch(() => []) : [];
    const atMs = clock.monotonic();
    waits = activities.map((activity) => {
      const previous = waits.find(({ slot }) => slot === activity.slot);
      return trackDiskWait(previous, { ...activity, atMs }, findDisk(vm.record.spec, activity.slot)?.limits);
    });
    const slots = waits.flatMap(({ slot, stalledSinceMs }) => (stalledSinceMs === null ? [] : slot));
    if (slots.join() === (activeRun.stall?.slots ?? []).join()) continue;
    const stalledForMs = Math.max(0, ...waits.map(({ stalledSinceMs }) => atMs - (stalledSinceMs ?? atMs)));
    const since = activeRun.stall?.since ?? new Date(clock.now() - stalledForMs).toISOString();
    activeRun.stall = slots.length === 0 ? undefined : { since, slots };
    onStatusChange();
  }
};

/** Sets `isBooting` for a new process until the wait that its settings ask for is over. */
export const trackBoot = ({ activeRun, context: { clock, onStatusChange } }: ManagedVm): void => {
  if (activeRun === null || getMaxBootWaitMs(activeRun.run.spec) === 0) return;
  const { startDelay, waitForGuestAgent } = getVmSettings(activeRun.run.spec);
  const { signal } = activeRun.tracking;
  const wait = async (): Promise<void> => {
    const untilMs = clock.monotonic() + GUEST_AGENT_WAIT_MS;
    while (waitForGuestAgent && activeRun.guestAgent?.getReport() === undefined && clock.monotonic() < untilMs)
      await clock.sleep(BOOT_POLL_MS, signal);
    await clock.sleep(startDelay * 1_000, signal);
    activeRun.isBooting = false;
    onStatusChange();
  };
  activeRun.isBooting = true;
  // The promise rejects only when the process exits or the agent stops.
  void wait().catch(() => undefined);
};

const takeSample = async (vm: ManagedVm, activeRun: ActiveRun, readGuestMetrics: GuestMetricsReader): Promise<void> => {
  const { clock, networks, recordMetrics } = vm.context;
  const { qmp } = activeRun;
  if (qmp === null) return;
  void vm.markAlive();
  if (vm.record.state === 'running' && vm.record.migration === null) reserveSpace(vm.dir);
  const unresponsiveTimer = setTimeout(() => {
    // A busy VM is exempt, because QEMU also does not respond while it saves the guest's memory.
    if (vm.activeRun === activeRun && vm.isIdle) vm.setTransientState(vm.transientState ?? 'unresponsive');
  }, UNRESPONSIVE_AFTER_MS).unref();
  const [disks, guest] = await Promise.all([
    readDiskCounters(qmp),
    readGuestMetrics(qmp, activeRun.run.spec.cpus),
  ]).finally(() => clearTimeout(unresponsiveTimer));
  if (vm.transientState === 'unresponsive') vm.refreshStateInBackground();
  for (const device of DEVICES) device.retry?.(vm);
  const { receivedBytes, sentBytes } = await networks.counters(activeRun.run.spec);
  const usage = readProcessUsage(activeRun.process);
  if (usage === null) return;
  const network = { networkReceivedBytes: receivedBytes, networkSentBytes: sentBytes };
  const sample = { atMs: clock.now(), ...usage, ...disks, ...guest, ...network };
  const [previous] = activeRun.samples;
  activeRun.samples = previous === undefined ? [sample] : [sample, previous];
  if (previous !== undefined) recordMetrics?.(vm.record.spec.id, getVmMetrics(previous, sample, activeRun.run.spec));
};
