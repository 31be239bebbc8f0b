/**
 * What a directory is on several hosts is found out by trying. Each node puts a file there and has QEMU lock it; then each says which of these files it sees,
 * and whether its own QEMU is refused at them.
 */
import { poolCalls, poolStreams } from '@quorate/core/compute/pool-calls';
import type { PoolPlace } from '@quorate/core/compute/vm';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { randomHex } from '@quorate/kit/ids';
import type { PoolsDeps } from './deps';

type Wish = { readonly place: PoolPlace; readonly nodes: readonly string[]; readonly isShared: boolean };
type TrialDeps = Pick<PoolsDeps, 'clock' | 'links'>;
type Sight = { readonly node: string; readonly sees: readonly string[]; readonly isRefusedAtAll: boolean };

const TRIAL_MS = 25_000;
const UNDO_MS = 3_000;
/** A file system of the network may show a new file a moment later. */
const LOOKS = { times: 4, apartMs: 400 };

/**
 * Marks the directory as the pool's on each node, proves that it is shared or not as was said, and hands `record` whether locks hold. When anything is
 * refused, the marks that are new go again. Throws POOL_UNUSABLE, CONFLICT, QEMU_MISSING, NODE_UNREACHABLE, and what `record` does.
 */
export const provePool = async (
  deps: TrialDeps,
  wish: Wish & { readonly record: (locksHold: boolean | null) => Promise<void> },
  until: AbortSignal,
) => {
  const { place: pool, nodes, record } = wish;
  const signal = withTimeout(until, TRIAL_MS);
  const marked: string[] = [];
  let locksHold: boolean | null = null;
  try {
    for (const node of nodes) {
      const { wasMarked } = await at(node, deps.links.call({ node, call: poolCalls.mark }, { pool }, { signal }));
      if (!wasMarked) marked.push(node);
    }
    if (nodes.length > 1) locksHold = judge(wish, await watchTrial(deps, wish, signal));
  } catch (error) {
    await unmark(deps, { pool, nodes: marked });
    throw error;
  }
  // Whether a write that fails took place is not known: the marks stay, and harm nobody.
  await record(locksHold);
};

/** As far as the nodes answer. */
export const unmark = (
  { links }: TrialDeps,
  { pool, nodes }: { readonly pool: PoolPlace; readonly nodes: readonly string[] },
): Promise<unknown> =>
  Promise.allSettled(
    nodes.map((node) =>
      links.call({ node, call: poolCalls.unmark }, { pool }, { signal: AbortSignal.timeout(UNDO_MS) }),
    ),
  );

/** Says which node it was. */
const at = <T>(node: string, asked: Promise<T>): Promise<T> =>
  asked.catch((thrown: unknown) => {
    const { code, message, hint, data } = toAppError(thrown);
    throw new AppError(code === 'TIMEOUT' ? 'NODE_UNREACHABLE' : code, {
      message: message.includes(node) ? message : `${node}: ${message}`,
      hint,
      data,
    });
  });

const watchTrial = async (
  { clock, links }: TrialDeps,
  { place: pool, nodes, isShared }: Wish,
  until: AbortSignal,
): Promise<readonly Sight[]> => {
  const trial = randomHex(8);
  const over = new AbortController();
  const signal = AbortSignal.any([until, over.signal]);
  const look = async (node: string): Promise<Sight> => {
    const { seen } = await at(node, links.call({ node, call: poolCalls.witness }, { pool, trial }, { signal }));
    return {
      node,
      sees: seen.flatMap(({ part }) => nodes[part] ?? []),
      isRefusedAtAll: seen.every(({ isLocked }) => isLocked),
    };
  };
  try {
    const hold = async (node: string, part: number) =>
      (await at(node, links.open({ node, stream: poolStreams.trial }, { pool, trial, part }, signal)))
        .on('error', () => undefined)
        .resume();
    await Promise.all(nodes.map(hold));
    for (let times = 1; ; times += 1) {
      const sights = await Promise.all(nodes.map(look));
      if (!isShared || times === LOOKS.times || sights.every(({ sees }) => sees.length === nodes.length)) return sights;
      await clock.sleep(LOOKS.apartMs, signal);
    }
  } finally {
    over.abort();
  }
};

/** Whether locks hold; null: it is not shared. */
const judge = ({ place: { path }, nodes, isShared }: Wish, sights: readonly Sight[]): boolean | null => {
  for (const { node, sees } of sights) {
    const other = nodes.find((one) => one !== node && sees.includes(one) !== isShared);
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
  return isShared ? sights.every(({ isRefusedAtAll }) => isRefusedAtAll) : null;
};
