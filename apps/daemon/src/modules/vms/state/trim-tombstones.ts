/** Bounds the tombstones of deleted VMs, by replacing the oldest ones with the deletion marks of all nodes. */
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import { keysForKind } from '../../../platform/store/keys';
import { commit } from '../../../platform/store/txn';
import type { VmsDeps } from './deps';
import { LOCATE_TIMEOUT_MS } from './locator';

type TrimDeps = Pick<VmsDeps, 'etcd' | 'fencing' | 'links' | 'nodes' | 'store'>;

/** The newest tombstones stay, because a node that was removed from the cluster can join again with its VMs. */
const KEPT_TOMBSTONES = 10_000;
const TRIM_INTERVAL_MS = 3_600_000;
/** The number of tombstones deleted per transaction. It stays below etcd's limit, `MAX_TXN_OPS`. */
const BATCH_SIZE = 100;

/** Starts the hourly loop. Replicas may run it concurrently. */
export const startTombstoneTrimming = (deps: VmsDeps): void => {
  const { logger, signal } = deps;
  const run = (runSignal: AbortSignal) => trimTombstones(deps, KEPT_TOMBSTONES, runSignal);
  runLoop({ name: 'vm-tombstones', everyMs: TRIM_INTERVAL_MS, signal, logger, run });
};

/**
 * Deletes all but the newest `keptCount` tombstones. Deletes nothing while a node is unreachable or has a VM without a
 * record, because that node may need a tombstone, and its mark would cover a VM that is waiting to be adopted.
 */
export const trimTombstones = async (deps: TrimDeps, keptCount: number, signal: AbortSignal): Promise<void> => {
  const range = { prefix: keysForKind('compute/deleted').prefix, keysOnly: true, serializable: true };
  if ((await deps.etcd.range({ ...range, limit: 1 }, { signal })).count <= BigInt(keptCount)) return;
  const { kvs } = await deps.etcd.range(range, { signal });
  const nodes = (await deps.nodes(signal)).map(({ name }) => name);
  for (const node of nodes) if (!(await hasOnlyRecordedVms(deps, node, signal))) return;
  for (const batch of toBatches(nodes)) await raiseMarks(deps, batch, signal);
  const oldest = kvs.toSorted((a, b) => Number(b.modRevision - a.modRevision)).slice(keptCount);
  for (const batch of toBatches(oldest)) {
    // A VM that was restored with its ID and deleted again has a newer tombstone.
    const compares = batch.map(({ key, modRevision }) => ({ kind: 'mod-revision', key, equals: modRevision }) as const);
    await commit(deps, { compares, then: batch.map(({ key }) => ({ kind: 'delete', key }) as const) }, { signal });
  }
};

const hasOnlyRecordedVms = async ({ links, store }: TrimDeps, node: string, signal: AbortSignal): Promise<boolean> => {
  const options = { signal: withTimeout(signal, LOCATE_TIMEOUT_MS) };
  const listed = await links.call({ node, call: vmCalls.list }, {}, options).catch(() => null);
  const records = await store.read(signal);
  return listed?.vms.every(({ id }) => records.find('id', id).length > 0) ?? false;
};

/** Deletions write marks under the allocation guard too, so no mark can decrease. */
const raiseMarks = async (deps: TrimDeps, nodes: readonly string[], signal: AbortSignal): Promise<void> => {
  for (;;) {
    const { allocationGuard, revision } = await deps.store.inventory(signal);
    const order = revision + (await deps.fencing.raiseAbove(0n));
    const then = [...allocationGuard.then, ...nodes.map((node) => deps.store.deletedUpTo.put(node, order))];
    if ((await commit(deps, { compares: allocationGuard.compares, then }, { signal })).ok) return;
  }
};

const toBatches = <T>(items: readonly T[]): T[][] =>
  Array.from({ length: Math.ceil(items.length / BATCH_SIZE) }, (_, index) =>
    items.slice(index * BATCH_SIZE, (index + 1) * BATCH_SIZE),
  );
