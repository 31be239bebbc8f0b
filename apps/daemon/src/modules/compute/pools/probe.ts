/**
 * Tests whether the nodes of a pool share its directory, and whether file locks work across them. Each node creates a
 * file there and has QEMU lock it. Each node then reports which of these files it sees, and whether its own QEMU finds
 * them locked.
 */
import { poolCalls, poolStreams } from '@quorate/core/compute/pool-calls';
import type { PoolLocation } from '@quorate/core/compute/vm';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { randomHex } from '@quorate/kit/ids';
import type { PoolsDeps } from './deps';

type ProbeRequest = { readonly place: PoolLocation; readonly nodes: readonly string[]; readonly isShared: boolean };
type ProbeDeps = Pick<PoolsDeps, 'clock' | 'links'>;
type Observation = { readonly node: string; readonly visibleNodes: readonly string[]; readonly areAllLocked: boolean };

const PROBE_TIMEOUT_MS = 25_000;
const CLEANUP_TIMEOUT_MS = 3_000;
/** The probe is repeated, because a network file system may show a new file with a delay. */
const POLLING = { attempts: 4, intervalMs: 400 };

/**
 * Marks the directory as the pool's on each node, verifies that it is shared or not as declared, and calls `save` with
 * whether locks work across nodes. If the probe fails, the new marker files are removed.
 *
 * @throws AppError `POOL_UNUSABLE`, `CONFLICT`, `QEMU_MISSING`, `NODE_UNREACHABLE`, and the errors of `save`.
 */
export const probePool = async (
  deps: ProbeDeps,
  request: ProbeRequest & { readonly save: (locksHold: boolean | null) => Promise<void> },
  parentSignal: AbortSignal,
) => {
  const { place: pool, nodes, save } = request;
  const signal = withTimeout(parentSignal, PROBE_TIMEOUT_MS);
  const marked: string[] = [];
  let locksHold: boolean | null = null;
  try {
    for (const node of nodes) {
      const { wasMarked } = await withNodeName(
        node,
        deps.links.call({ node, call: poolCalls.mark }, { pool }, { signal }),
      );
      if (!wasMarked) marked.push(node);
    }
    if (nodes.length > 1) locksHold = evaluateProbe(request, await runProbe(deps, request, signal));
  } catch (error) {
    await unmarkPool(deps, { pool, nodes: marked });
    throw error;
  }
  // A failed write may still have been applied, so the marker files stay. They are harmless.
  await save(locksHold);
};

/** Removes the pool's marker file on the nodes that respond. */
export const unmarkPool = (
  { links }: ProbeDeps,
  { pool, nodes }: { readonly pool: PoolLocation; readonly nodes: readonly string[] },
): Promise<unknown> =>
  Promise.allSettled(
    nodes.map((node) =>
      links.call({ node, call: poolCalls.unmark }, { pool }, { signal: AbortSignal.timeout(CLEANUP_TIMEOUT_MS) }),
    ),
  );

/** Adds the node's name to the error of a call. */
const withNodeName = <T>(node: string, call: Promise<T>): Promise<T> =>
  call.catch((thrown: unknown) => {
    const { code, message, hint, data } = toAppError(thrown);
    throw new AppError(code === 'TIMEOUT' ? 'NODE_UNREACHABLE' : code, {
      message: message.includes(node) ? message : `${node}: ${message}`,
      hint,
      data,
    });
  });

const runProbe = async (
  { clock, links }: ProbeDeps,
  { place: pool, nodes, isShared }: ProbeRequest,
  parentSignal: AbortSignal,
): Promise<readonly Observation[]> => {
  const probeId = randomHex(8);
  const finished = new AbortController();
  const signal = AbortSignal.any([parentSignal, finished.signal]);
  const observe = async (node: string): Promise<Observation> => {
    const { seen } = await withNodeName(
      node,
      links.call({ node, call: poolCalls.witness }, { pool, trial: probeId }, { signal }),
    );
    return {
      node,
      visibleNodes: seen.flatMap(({ part }) => nodes[part] ?? []),
      areAllLocked: seen.every(({ isLocked }) => isLocked),
    };
  };
  try {
    const holdProbeFile = async (node: string, part: number) =>
      (
        await withNodeName(
          node,
          links.open({ node, stream: poolStreams.trial }, { pool, trial: probeId, part }, signal),
        )
      )
        .on('error', () => undefined)
        .resume();
    await Promise.all(nodes.map(holdProbeFile));
    for (let attempt = 1; ; attempt += 1) {
      const observations = await Promise.all(nodes.map(observe));
      if (
        !isShared ||
        attempt === POLLING.attempts ||
        observations.every(({ visibleNodes }) => visibleNodes.length === nodes.length)
      )
        return observations;
      await clock.sleep(POLLING.intervalMs, signal);
    }
  } finally {
    finished.abort();
  }
};

/**
 * Throws `POOL_UNUSABLE` if the observations contradict `isShared`. Returns whether locks work across nodes, or null
 * for a pool that is not shared.
 */
const evaluateProbe = (
  { place: { path }, nodes, isShared }: ProbeRequest,
  observations: readonly Observation[],
): boolean | null => {
  for (const { node, visibleNodes } of observations) {
    const other = nodes.find((candidate) => candidate !== node && visibleNodes.includes(candidate) !== isShared);
    if (other === undefined) continue;
    throw new AppError(
      'POOL_UNUSABLE',
      isShared
        ? {
            message: `${path} is not shared between ${node} and ${other}: a test file written on ${other} is not visible on ${node}`,
            hint: 'Mount the same shared file system at this path on both nodes.',
          }
        : {
            message: `${path} is shared between ${node} and ${other}, but the pool is not marked as shared`,
            hint: 'Create the pool with --shared.',
          },
    );
  }
  return isShared ? observations.every(({ areAllLocked }) => areAllLocked) : null;
};
