import type { Warning } from '@quorate/core/api/warnings';
import { poolCalls } from '@quorate/core/storage/pool-calls';
import { withTimeout } from '@quorate/kit/abort';
import { findNewExposures, toExposureWarning } from './backup-exposure';
import { POOL_CONTROLLERS } from './controllers';
import { formatNames, type PoolsDeps } from './deps';

const CALL_TIMEOUT_MS = 25_000;

/**
 * Connects a pool to new nodes after the loss of the site. The pool gets those of `nodes` that can access its storage. A
 * pool that one of its nodes can still use is left as it is.
 *
 * @returns Warnings about the backups that new nodes get without being trusted. The recovery does not wait for trust.
 * @throws AppError `POOL_UNUSABLE` if no node can access the storage, and the errors of the pool's controller.
 */
export const reconnectPool = async (
  deps: PoolsDeps,
  { name, nodes }: { readonly name: string; readonly nodes: readonly string[] },
  signal: AbortSignal,
): Promise<Warning[]> => {
  const { links, store } = deps;
  const record = (await store.pools.get(name, signal))?.value;
  if (record === undefined || nodes.length === 0) return [];
  const pool = record.place;
  const getOptions = () => ({ signal: withTimeout(signal, CALL_TIMEOUT_MS) });
  const checks = record.nodes
    .filter((node) => nodes.includes(node))
    .map((node) => links.call({ node, call: poolCalls.space }, { pool }, getOptions()));
  if ((await Promise.allSettled(checks)).some(({ status }) => status === 'fulfilled')) return [];

  const controller = POOL_CONTROLLERS[pool.type];
  const candidates: string[] = [];
  const errors: unknown[] = [];
  for (const node of nodes) {
    try {
      await controller.testNode(deps, { record, node }, signal);
      candidates.push(node);
    } catch (error) {
      errors.push(error);
    }
  }
  if (candidates.length === 0) throw errors[0];
  const tested = await controller.reconnect(deps, { record, nodes: candidates }, signal);
  const exposures = await findNewExposures(deps, { ...record, nodes: candidates }, signal);
  const saved = await store.pools.modify(
    name,
    (current) => current && { record: { ...current.value, ...tested, nodes: candidates } },
    { signal },
  );
  const detail = `A site restore connected the pool to ${formatNames(candidates)}`;
  if (saved !== null) deps.events.record({ type: 'pool.changed', subject: name, detail });
  return exposures.map(toExposureWarning);
};

/**
 * Connects a pool to the new host of one of its nodes. The pool's record does not change.
 *
 * @throws AppError `POOL_UNUSABLE`, and the errors of the pool's controller.
 */
export const reattachNode = async (
  deps: PoolsDeps,
  { name, node }: { readonly name: string; readonly node: string },
  signal: AbortSignal,
): Promise<void> => {
  const record = (await deps.store.pools.get(name, signal))?.value;
  if (record === undefined) return;
  const pool = record.place;
  const controller = POOL_CONTROLLERS[pool.type];
  const requireUsable = (on: string) =>
    deps.links.call({ node: on, call: poolCalls.space }, { pool }, { signal: withTimeout(signal, CALL_TIMEOUT_MS) });
  await controller.testNode(deps, { record, node }, signal);
  const nodes = [node];
  if (record.isShared) {
    // The new host must already see the pool's marker, because an empty mount point is not the shared directory.
    await requireUsable(node);
    const others = record.nodes.filter((other) => other !== node && deps.links.connectedNodes().includes(other));
    const witness = await Promise.any(others.map((other) => requireUsable(other).then(() => other))).catch(() => null);
    if (witness !== null) nodes.unshift(witness);
  }
  await controller.reconnect(deps, { record, nodes }, signal);
};
