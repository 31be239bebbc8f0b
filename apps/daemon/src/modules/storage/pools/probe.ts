/**
 * Tests whether the nodes of a pool share its directory, and whether file locks work across them. Each node creates a
 * file there and has QEMU lock it. Each node then reports which of these files it sees, and whether its own QEMU finds
 * them locked.
 *
 * In the node protocol, the `trial` stream keeps a node's probe file locked while the stream is open, and the `witness`
 * call lists the probe files that a node sees. The `trial` field is the probe's ID, and `part` is a node's index.
 */

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { poolCalls, poolStreams } from '@quorate/core/storage/pool-calls';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { withTimeout } from '@quorate/kit/abort';
import { randomHex } from '@quorate/kit/ids';
import type { PoolsDeps } from './deps';

type ProbeRequest = {
  /** The pool's name, type and path. */
  readonly place: PoolLocation;
  readonly nodes: readonly string[];
  readonly isShared: boolean;
};
type ProbeDeps = Pick<PoolsDeps, 'links'> & { readonly clock: Pick<PoolsDeps['clock'], 'sleep'> };
/** What one node sees: the nodes whose probe files are visible to it, and whether it finds all these files locked. */
type Observation = { readonly node: string; readonly visibleNodes: readonly string[]; readonly areAllLocked: boolean };

const PROBE_TIMEOUT_MS = 50_000;
const CLEANUP_TIMEOUT_MS = 3_000;
/** The probe is repeated, because a network file system may show a new file with a delay. */
const POLLING = { attempts: 4, intervalMs: 400 };
/** Each node starts QEMU once for every probe file that it sees, so larger pools are probed in groups of this size. */
const GROUP_SIZE = 32;

/**
 * Verifies a pool's directory before the pool is saved. Writes the pool's marker file on each node, tests the
 * directory as a VM's user, and checks that the directory is shared if and only if `isShared` is true. If a step fails,
 * the new marker files are removed, and the directory's mode is restored.
 *
 * The marker files stay even if saving the pool fails, because that write may still have been applied. An unused marker
 * file is harmless.
 *
 * @returns Whether file locks work across nodes, or null if the pool is not shared or has only one node.
 * @throws AppError `POOL_UNUSABLE`, `CONFLICT`, `QEMU_MISSING` or `NODE_UNREACHABLE`.
 */
export const probePool = async (
  deps: ProbeDeps,
  request: ProbeRequest,
  parentSignal: AbortSignal,
): Promise<{ supportsLocks: boolean | null }> => {
  const { place: pool, nodes } = request;
  const signal = withTimeout(parentSignal, PROBE_TIMEOUT_MS);
  // The keys are the nodes that wrote a new marker file.
  const modes = new Map<string, number | undefined>();
  const mark = async (node: string): Promise<void> => {
    const call = deps.links.call({ node, call: poolCalls.mark }, { pool }, { signal });
    const { wasMarked, mode } = await withNodeName(node, call);
    if (!wasMarked) modes.set(node, mode);
  };
  const testGuestAccess = (node: string) =>
    withNodeName(node, deps.links.call({ node, call: poolCalls.testGuestAccess }, { pool }, { signal }));
  try {
    // The first node goes first, so that the other nodes of a shared pool find its marker file.
    await waitForAll(nodes.slice(0, 1).map(mark));
    await waitForAll(nodes.slice(1).map(mark));
    await waitForAll(nodes.map(testGuestAccess));
    return { supportsLocks: nodes.length > 1 ? await verifySharing(deps, request, signal) : null };
  } catch (error) {
    await Promise.all([...modes].map(([node, mode]) => unmarkPool(deps, { pool, nodes: [node], mode })));
    throw error;
  }
};

/** Removes the pool's marker file or Ceph key on the nodes that respond. */
export const unmarkPool = (
  { links }: ProbeDeps,
  {
    nodes,
    ...input
  }: { readonly pool: PoolLocation; readonly nodes: readonly string[]; readonly mode?: number | undefined },
): Promise<unknown> =>
  Promise.allSettled(
    nodes.map((node) =>
      links.call({ node, call: poolCalls.unmark }, input, { signal: AbortSignal.timeout(CLEANUP_TIMEOUT_MS) }),
    ),
  );

/** Adds the node's name to the error of a call. */
export const withNodeName = <T>(node: string, call: Promise<T>): Promise<T> =>
  call.catch((thrown: unknown) => {
    const { code, message, hint, data } = toAppError(thrown);
    throw new AppError(code === 'TIMEOUT' ? 'NODE_UNREACHABLE' : code, {
      message: message.includes(node) ? message : `${node}: ${message}`,
      hint,
      data,
    });
  });

/** Waits until all calls have ended, so that none is still running during the cleanup. Throws the first error. */
const waitForAll = async <T>(calls: readonly Promise<T>[]): Promise<T[]> => {
  await Promise.allSettled(calls);
  return Promise.all(calls);
};

/**
 * Probes all groups concurrently, and returns or throws like `evaluateProbe`. Each group has one node in common with
 * the next group. If every group shares a directory, all nodes therefore share the same one.
 */
const verifySharing = async (deps: ProbeDeps, request: ProbeRequest, signal: AbortSignal): Promise<boolean | null> => {
  const probe = async (nodes: readonly string[]) =>
    evaluateProbe({ ...request, nodes }, await runProbe(deps, { ...request, nodes }, signal));
  const groups: (readonly string[])[] = [];
  for (let start = 0; start < request.nodes.length - 1; start += GROUP_SIZE - 1)
    groups.push(request.nodes.slice(start, start + GROUP_SIZE));
  const results = await waitForAll(groups.map(probe));
  if (request.isShared) return results.every((locksWork) => locksWork);
  // Nodes of different groups could still share a directory. Probing all nodes together is cheap now, because a node
  // sees few files other than its own.
  return groups.length > 1 ? probe(request.nodes) : null;
};

/** Has every node create and lock a probe file, and returns what each node then sees. */
const runProbe = async (
  { clock, links }: ProbeDeps,
  { place: pool, nodes, isShared }: ProbeRequest,
  parentSignal: AbortSignal,
): Promise<readonly Observation[]> => {
  const probeId = randomHex(8);
  const finished = new AbortController();
  const signal = AbortSignal.any([parentSignal, finished.signal]);
  const observe = async (node: string): Promise<Observation> => {
    const { seen: probeFiles } = await withNodeName(
      node,
      links.call({ node, call: poolCalls.witness }, { pool, trial: probeId }, { signal }),
    );
    return {
      node,
      visibleNodes: probeFiles.flatMap(({ part: nodeIndex }) => nodes[nodeIndex] ?? []),
      areAllLocked: probeFiles.every(({ isLocked }) => isLocked),
    };
  };
  try {
    const holdProbeFile = async (node: string, nodeIndex: number) =>
      (
        await withNodeName(
          node,
          links.open({ node, stream: poolStreams.trial }, { pool, trial: probeId, part: nodeIndex }, signal),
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
    const otherNode = nodes.find((candidate) => candidate !== node && visibleNodes.includes(candidate) !== isShared);
    if (otherNode === undefined) continue;
    throw new AppError(
      'POOL_UNUSABLE',
      isShared
        ? {
            message: `${path} is not shared between ${node} and ${otherNode}: a test file written on ${otherNode} is not visible on ${node}`,
            hint: 'Mount the same shared file system at this path on both hosts.',
          }
        : {
            message: `${path} is shared between ${node} and ${otherNode}, but the pool is not marked as shared`,
            hint: 'Create the pool with --shared.',
          },
    );
  }
  return isShared ? observations.every(({ areAllLocked }) => areAllLocked) : null;
};
