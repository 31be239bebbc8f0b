/** Creates and changes directory pools, which `probe.ts` tests. */

import { AppError } from '@quorate/core/errors/app-error';
import { poolCalls } from '@quorate/core/storage/pool-calls';
import { withTimeout } from '@quorate/kit/abort';
import type { PoolController } from './controller';
import { formatNames } from './deps';
import { probePool, unmarkPool } from './probe';

const CHECK_TIMEOUT_MS = 5_000;
const MARK_TIMEOUT_MS = 25_000;

const edit: PoolController['edit'] = async (deps, { record: before, nodes }, signal) => {
  // Check that the remaining nodes still see the pool, so that an unmounted directory is not marked again. A shared
  // pool needs at least one such node, so that it cannot become a different directory.
  const remainingNodes = before.nodes.filter((node) => nodes.includes(node));
  if (before.isShared && remainingNodes.length === 0)
    throw new AppError('INVALID_INPUT', {
      message: `at least one of the pool's current hosts (${formatNames(before.nodes)}) must remain, so that Quorate can verify that new hosts see the same directory`,
    });
  const checkOptions = { signal: withTimeout(signal, CHECK_TIMEOUT_MS) };
  await Promise.all(
    remainingNodes.map((node) =>
      deps.links.call({ node, call: poolCalls.space }, { pool: before.place }, checkOptions),
    ),
  );
  return probePool(deps, { ...before, nodes }, signal);
};

export const DIRECTORY_CONTROLLER: PoolController = {
  describe: ({ place: location, nodes, isShared, supportsLocks }) =>
    `${isShared ? 'Shared directory' : 'Directory'} ${location.path} on ${formatNames(nodes)}${supportsLocks === null ? '' : `; file locks ${supportsLocks ? 'work' : 'do not work'} across hosts`}`,
  create: probePool,
  edit,
  // The nodes of a shared pool have one marker file.
  releaseNodes: (deps, { place, isShared }, nodes) => unmarkPool(deps, { pool: place, nodes: isShared ? [] : nodes }),
  testNode: async (deps, { record: { place: pool }, node }, signal) => {
    const options = { signal: withTimeout(signal, MARK_TIMEOUT_MS) };
    const { wasMarked } = await deps.links.call({ node, call: poolCalls.mark }, { pool }, options);
    // Only a successful probe may leave a marker, because the directory could be an empty mount point.
    if (!wasMarked) await unmarkPool(deps, { pool, nodes: [node] });
  },
  reconnect: (deps, { record, nodes }, signal) => probePool(deps, { ...record, nodes }, signal),
};
