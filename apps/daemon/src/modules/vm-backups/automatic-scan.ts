/**
 * Scans for VM backups after a restore, a recovery or an undo, because the data then lacks the newer backups. A scan
 * reaches only the pools of connected nodes, so the first connection of each node causes one.
 */

import type { EtcdClient } from '@quorate/etcd/api';
import { runLoop } from '@quorate/kit/loop';
import * as z from 'zod';
import { keysForKind } from '../../platform/store/keys';
import { createRecords } from '../../platform/store/records';
import { buildVmJob } from '../resources/vm-job';
import type { BackupsDeps } from './deps';

type ScanDeps = Pick<BackupsDeps, 'clock' | 'etcd' | 'generation' | 'logger' | 'signal'> & {
  readonly links: Pick<BackupsDeps['links'], 'connectedNodes' | 'onConnected'>;
  readonly queue: { readonly jobFactory: Pick<BackupsDeps['queue']['jobFactory'], 'prepare'> };
};

/** `nodes` lists the nodes for which a scan was enqueued in this generation. */
// @stored etcd/compute/backup-scans
export const ScanStateSchema = z.object({ v: z.literal(1), generation: z.number().int(), nodes: z.array(z.string()) });
const STATE_KEYS = keysForKind('compute/backup-scans');
const STATE_NAME = 'all';
/** Nodes connect within seconds of each other, and one scan should cover most of them. */
const SETTLE_MS = 3_000;
/** The interval when there is nothing to do. A connecting node wakes the loop. */
const IDLE_MS = 3_600_000;

const openState = (etcd: EtcdClient) => createRecords(etcd, { schema: ScanStateSchema, ...STATE_KEYS });
const unchanged = (stored: { readonly modRevision: bigint } | null) =>
  ({ kind: 'mod-revision', key: STATE_KEYS.getKey(STATE_NAME), equals: stored?.modRevision ?? 0n }) as const;
const putState = (etcd: EtcdClient, { generation, nodes }: { generation: number; nodes: string[] }) =>
  ({
    kind: 'put',
    key: STATE_KEYS.getKey(STATE_NAME),
    value: openState(etcd).codec.encode({ v: 1, generation, nodes }),
  }) as const;

/** Enqueues a scan if a connected node needs one. Returns false if another replica has changed the state first. */
export const enqueueDueScan = async (deps: ScanDeps, signal: AbortSignal): Promise<boolean> => {
  const { etcd, generation } = deps;
  const stored = await openState(etcd).get(STATE_NAME, { signal });
  if (stored === null && generation === 1) return true;
  const scanned = stored?.value.generation === generation ? stored.value.nodes : [];
  const nodes = deps.links.connectedNodes().filter((node) => !scanned.includes(node));
  if (nodes.length === 0) return true;
  const { enqueue } = await deps.queue.jobFactory.prepare(buildVmJob('vm.backup-scan', { nodes }), 'quorate');
  const jobId = await enqueue({
    compares: [unchanged(stored)],
    ops: () => [putState(etcd, { generation, nodes: [...scanned, ...nodes] })],
  });
  return jobId !== null;
};

/** Starts the loop that enqueues the scans. It reads nothing while no node is connected. */
export const startAutomaticScans = (deps: ScanDeps): void => {
  const { clock, links, logger, signal } = deps;
  const run = async (runSignal: AbortSignal): Promise<void> => {
    if (links.connectedNodes().length === 0) return;
    await clock.sleep(SETTLE_MS, runSignal);
    if (!(await enqueueDueScan(deps, runSignal))) loop.wake();
  };
  const backoff = { baseMs: SETTLE_MS, maxMs: 60_000 };
  const loop = runLoop({ name: 'vm-backup-scans', everyMs: IDLE_MS, backoff, signal, logger, run });
  links.onConnected(() => loop.wake());
};
