/** What came of a move, for a node that asks. Each replica answers alike, from the record alone where no restore came between. */
import type { MoveMark, MoveVerdict } from '@quorate/core/compute/move-calls';
import { isAmong, ownVolumesOf } from '@quorate/core/compute/vm';
import { commit } from '../../../platform/store/txn';
import type { VmsDeps } from './deps';
import type { VmRow } from './store';
import { isAlive, openJobOf } from './tasks';
import { askNodes } from './view';

type Asked = { readonly id: string; readonly mark: MoveMark; readonly node: string; readonly signal: AbortSignal };

const OPEN = { is: 'open' } as const;
const HERE = { is: 'here', spec: null } as const;

const recordOf = async ({ store }: VmsDeps, id: string, signal: AbortSignal) => {
  const { vms, unreadable } = await store.look(signal);
  return { found: vms.find(({ value }) => value.spec.id === id), isSure: unreadable.length === 0 };
};

/** After this the attempt has decided, or never will. */
export const abandon = async (
  deps: VmsDeps,
  { id, attempt }: { readonly id: string; readonly attempt: string },
  signal: AbortSignal,
): Promise<void> => {
  const { store } = deps;
  for (;;) {
    const { found } = await recordOf(deps, id, signal);
    if (found?.value.move?.attempt !== attempt) return;
    const txn = {
      compares: [store.unchanged(found.value.spec.name, found.modRevision)],
      then: [store.put({ ...found.value, move: undefined })],
    };
    if ((await commit(deps, txn, { signal })).ok) return;
  }
};

/** What a node is to do with a machine that it has marked. A move whose job is over without having decided is abandoned first. */
export const judge = async (deps: VmsDeps, asked: Asked): Promise<MoveVerdict> => {
  const { id, mark, signal } = asked;
  const { found, isSure } = await recordOf(deps, id, signal);
  const row = found?.value;
  if (row === undefined && !isSure) return OPEN;
  if (row === undefined && (await deps.store.wasDeleted(id, signal))) return elsewhere(mark, row);
  if (row?.move?.attempt !== mark.attempt) return BY_ROLE[mark.role](deps, asked, row);
  if (
    row.task?.kind === 'vm.move' &&
    row.task.generation === deps.generation &&
    isAlive(await openJobOf(deps, row, signal))
  )
    return OPEN;
  await abandon(deps, { id, attempt: mark.attempt }, signal);
  return judge(deps, asked);
};

const elsewhere = ({ volumes }: MoveMark, row: VmRow | undefined): MoveVerdict => ({
  is: 'elsewhere',
  unused: volumes.filter((volume) => row === undefined || !isAmong(ownVolumesOf(row.spec), volume)),
});

const BY_ROLE = {
  both: ({ generation }, { mark, node }, row) => {
    if (mark.generation !== generation || row === undefined) return HERE;
    return row.node === node ? { is: 'here', spec: row.spec } : elsewhere(mark, row);
  },
  target: (_, { mark, node }, row) => {
    // With ha the record may have come to name this node by another way.
    if (row?.node !== node || row.movedBy?.attempt !== mark.attempt) return elsewhere(mark, row);
    return { ...HERE, isStale: row.spec.ha && row.movedBy.jobId !== row.task?.jobId };
  },
  source: async (deps, { id, mark, node, signal }, row) => {
    const isRestored = mark.generation !== deps.generation;
    if (!isRestored && row !== undefined && row.node !== mark.peer) {
      if (row.node !== node) return elsewhere(mark, row);
      // With ha it may be back after it had left, on other volumes.
      const hasLeft =
        row.movedBy?.attempt === mark.attempt ||
        mark.volumes.some((volume) => !isAmong(ownVolumesOf(row.spec), volume));
      return hasLeft ? { is: 'here', spec: row.spec, isStale: true } : HERE;
    }
    // It keeps its disks until the target has taken the machine up: so one of them has all of it, whatever a restored record says.
    const there = (await askNodes(deps, [mark.peer], signal)).get(mark.peer);
    if ((there?.get(id)?.state ?? 'migrating') !== 'migrating') return elsewhere(mark, row);
    if (row !== undefined && row.node !== node) return { is: 'promised' };
    if (there !== undefined) return HERE;
    // The target was given up, and the record with it: what is here is all that is left. It stays stopped, and gets a record again.
    return (await deps.nodes(signal)).some(({ name }) => name === mark.peer) ? OPEN : { ...HERE, isStale: true };
  },
} satisfies Record<
  MoveMark['role'],
  (deps: VmsDeps, asked: Asked, row: VmRow | undefined) => Promise<MoveVerdict> | MoveVerdict
>;
