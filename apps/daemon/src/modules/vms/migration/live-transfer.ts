/**
 * Transfers the memory and the disks of a running VM. The data goes from QEMU to QEMU, and this replica relays it only
 * if the nodes cannot connect.
 */

import type { Duplex } from 'node:stream';
import { tryDirectConnection, withNodeChannel } from '@quorate/agent/client/node-channel';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { migrationCalls, migrationStreams } from '@quorate/core/vms/migration-calls';
import { describeRelay } from '@quorate/core/vms/migration-report';
import { toQemuError } from '@quorate/core/vms/qemu-error';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { joinStreams } from '@quorate/kit/wire-stream';
import type * as z from 'zod';
import type { JobRun } from '../../jobs/job-kind';
import type { VmsDeps } from '../state/deps';

type Deps = Pick<VmsDeps, 'clock' | 'failpoint' | 'links'>;
/** `step` is the input of every step. `handover` is the additional input with which the target starts its process. */
type LiveTransfer = {
  readonly from: string;
  readonly to: string;
  readonly step: z.input<typeof migrationCalls.send.input>;
  readonly handover: Pick<z.input<typeof migrationCalls.prepare.input>, 'handover'>;
  readonly run: JobRun;
};
/** `pausedAtMs` is when the guest was paused, on this replica's monotonic clock, or null if that is unknown. */
export type TransferMeasurements = { readonly relayReason: string | null; readonly pausedAtMs: number | null };
/** Connects the two nodes through this replica for a disk, or for the memory if `disk` is null. */
type Relay = (disk: number | null) => Promise<void>;

/** The target needs a moment to notice an exit. The wait is short, because the guest may be paused. */
const EXIT_REPORT = { delayMs: 300, timeoutMs: 2_000 };

/** Resolves when the target has all of the VM's state. The guest is then paused on both nodes. */
export const transferLive = async (deps: Deps, transfer: LiveTransfer): Promise<TransferMeasurements> => {
  try {
    return await connectAndTransfer(deps, transfer);
  } catch (error) {
    // If the target's QEMU rejects the memory and exits, the source sees only a closed connection.
    const isFromQemu = isAppError(error, 'QEMU_FAILED') || isAppError(error, 'VM_STATE');
    const reason = isFromQemu ? await readTargetExitReason(deps, transfer).catch(() => null) : null;
    if (reason === null) throw error;
    throw toQemuError(`host ${transfer.to} failed to receive the VM: ${reason}`, { cause: error });
  }
};

const readTargetExitReason = async (
  { clock, links }: Deps,
  { to, step, run }: LiveTransfer,
): Promise<string | null> => {
  const signal = withTimeout(run.signal, EXIT_REPORT.timeoutMs);
  await clock.sleep(EXIT_REPORT.delayMs, signal);
  const { vms } = await links.call({ node: to, call: vmCalls.specs }, { id: step.id }, { signal });
  return vms[0]?.status.detail ?? null;
};

const connectAndTransfer = async (deps: Deps, transfer: LiveTransfer): Promise<TransferMeasurements> => {
  const { links } = deps;
  const { from, to, step, run } = transfer;
  const { signal } = run;
  const grant = { client: from, server: to, stream: migrationStreams.peer, input: step, signal };
  return withNodeChannel(links, grant, async (channel) => {
    const connect = async (key: string): Promise<void> => {
      const input = { ...step, key, channelId: channel.id };
      const addresses = await links.call({ node: to, call: migrationCalls.listen }, input, { signal });
      await links.call({ node: from, call: migrationCalls.dial }, { ...input, addresses }, { signal });
    };
    const relayReason = channel.relayReason ?? (await tryDirectConnection(grant, connect));
    if (relayReason !== null) return transferThroughReplica(deps, transfer, relayReason);
    const pausedAtMs = await runSteps(deps, transfer, null).catch((cause: unknown) => {
      // QEMU reports only that its socket broke, and that error would not be retried.
      if (!isAppError(cause, 'QEMU_FAILED') || channel.isOpen()) throw cause;
      throw new AppError('NODE_UNREACHABLE', { message: `lost the connection to host ${from} or ${to}`, cause });
    });
    return { relayReason, pausedAtMs };
  });
};

const transferThroughReplica = async (
  deps: Deps,
  transfer: LiveTransfer,
  relayReason: string,
): Promise<TransferMeasurements> => {
  const { from, to, step, run } = transfer;
  const streams: Duplex[] = [];
  const open = async (node: string, stream: typeof migrationStreams.in, disk: number | null): Promise<Duplex> => {
    const opened = await deps.links.open({ node, stream }, { id: step.id, attempt: step.attempt, disk }, run.signal);
    streams.push(opened);
    return opened;
  };
  const relay: Relay = async (disk) =>
    joinStreams(await open(from, migrationStreams.out, disk), await open(to, migrationStreams.in, disk));
  run.log(describeRelay(relayReason), 'note');
  try {
    return { relayReason, pausedAtMs: await runSteps(deps, transfer, relay) };
  } catch (error) {
    // Prefer the link's error, because QEMU reports only that its socket broke.
    throw streams.find(({ errored }) => isAppError(errored, 'NODE_UNREACHABLE'))?.errored ?? error;
  } finally {
    for (const stream of streams) stream.destroy();
  }
};

/** Returns when the guest was paused. */
const runSteps = async (
  { clock, failpoint, links }: Deps,
  { from, to, step, handover, run }: LiveTransfer,
  relay: Relay | null,
): Promise<number | null> => {
  const input = { ...step, isDirect: relay === null };
  const options = { signal: run.signal, onProgress: run.progress };
  await links.call({ node: to, call: migrationCalls.prepare }, { ...input, ...handover }, options);
  failpoint('migration.prepared');
  for (const disk of step.disks) await relay?.(disk);
  if (step.disks.length > 0) await links.call({ node: from, call: migrationCalls.mirror }, input, options);
  failpoint('migration.mirrored');
  await relay?.(null);
  const { pausedAgoMs, connections } = await links.call({ node: from, call: migrationCalls.send }, input, options);
  const pausedAtMs = pausedAgoMs === null ? null : clock.monotonic() - pausedAgoMs;
  await links.call({ node: to, call: migrationCalls.receive }, { ...input, connections }, options);
  return pausedAtMs;
};
