/**
 * Starts machines with `ha` that are to run and of which nobody has a claim. Every replica does, woken by a watch; of several the transaction takes one.
 * What is safe rests on claims alone: this only decides when, and where.
 */
import { decideRestart, RESTARTS, type Unclaimed } from '@quorate/core/compute/claims';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { runLoop } from '@quorate/kit/loop';
import { commit, type Txn } from '../../../platform/store/txn';
import type { VmsDeps } from './deps';
import type { VmRecord, VmRow } from './store';
import { needsOf, type Survey, survey } from './survey';
import { beginTask, isAlive, openJobOf } from './tasks';
import { askNodes } from './view';

const SOON_MS = 300;
const LATER_MS = 3_000;
/** It is woken. */
const NEVER_MS = 3_600_000;
const QUORATE = { name: 'quorate' };
const REFUSALS = ['NODE_UNSCHEDULABLE', 'NODE_UNREACHABLE', 'QEMU_MISSING', 'POOL_FULL', 'NOT_FOUND'];

/** `holdsUp`: machines that start later wait for it. */
type Looked = { readonly againMs: number; readonly holdsUp?: boolean };

export const superviseClaims = (deps: VmsDeps): void => {
  const { claims, logger, signal } = deps;
  let againMs = NEVER_MS;
  const run = async (at: AbortSignal): Promise<void> => {
    await deps.untilServing(at);
    await deps.gate.opened(at);
    againMs = await lookAtAll(deps, at);
  };
  const loop = runLoop({
    name: 'ha',
    everyMs: () => againMs,
    backoff: { baseMs: SOON_MS, maxMs: LATER_MS },
    signal,
    logger,
    run,
  });
  const follow = async (at: AbortSignal): Promise<void> => {
    await deps.untilServing(at);
    for await (const _ of claims.changes(at)) loop.wake();
  };
  runLoop({
    name: 'claims',
    everyMs: SOON_MS,
    backoff: { baseMs: SOON_MS, maxMs: LATER_MS },
    signal,
    logger,
    run: follow,
  });
};

/** Resolves to when it has to look again. */
const lookAtAll = async (deps: VmsDeps, signal: AbortSignal): Promise<number> => {
  const wanted = (await deps.store.look(signal)).vms.filter(({ value }) => value.spec.ha && value.wanted === 'running');
  if (wanted.length === 0) return NEVER_MS;
  const claimed = await deps.claims.claimed(signal);
  if (wanted.every(({ value }) => claimed.has(value.spec.id))) return NEVER_MS;
  if (!(await deps.claims.haveFormerRunOut(signal))) return SOON_MS;
  const alive = new Set((await deps.nodes(signal)).flatMap(({ name, isAlive: is }) => (is ? [name] : [])));
  let againMs = NEVER_MS;
  let upTo = Number.POSITIVE_INFINITY;
  for (const record of wanted.toSorted((one, other) => one.value.spec.startOrder - other.value.spec.startOrder)) {
    const { spec, node } = record.value;
    if (spec.startOrder > upTo) return SOON_MS;
    const isNodeAlive = alive.has(node);
    // The claim of a lost node is about to run out.
    const looked = claimed.has(spec.id)
      ? { againMs: NEVER_MS, holdsUp: !isNodeAlive }
      : await lookAt(deps, { record, isNodeAlive }, signal);
    if (looked.holdsUp) upTo = spec.startOrder;
    againMs = Math.min(againMs, looked.againMs);
  }
  return againMs;
};

const lookAt = async (
  deps: VmsDeps,
  { record, isNodeAlive }: { readonly record: VmRecord; readonly isNodeAlive: boolean },
  signal: AbortSignal,
): Promise<Looked> => {
  const { value: row } = record;
  const job = await openJobOf(deps, row, signal);
  const open = row.task?.isDone === false && row.task.generation === deps.generation ? row.task : null;
  const task: Unclaimed['task'] = open && {
    kind: open.kind,
    job: job?.phase === 'cancelled' ? 'cancelled' : isAlive(job) ? 'alive' : 'over',
  };
  const nowMs = deps.clock.now();
  // Others wait for a restart alone, and not for ever.
  const isRestarting = task?.kind === 'vm.start' && nowMs - (row.restartsMs?.at(-1) ?? 0) < deps.config.node.lease;
  // Its node is not asked for nothing.
  if (isNodeAlive && task?.job === 'alive') return { againMs: SOON_MS, holdsUp: isRestarting };
  const said = isNodeAlive ? (await askNodes(deps, [row.node], signal)).get(row.node) : null;
  const state = said === null ? 'lost' : said === undefined ? 'silent' : (said.get(row.spec.id)?.state ?? 'absent');
  const restartsMs = (row.restartsMs ?? []).filter((atMs) => nowMs - atMs < RESTARTS.withinMs);
  const decision = decideRestart({ task, state, isMade: row.isMade === true, restartsMs, nowMs });
  if (decision === 'leave') return { againMs: NEVER_MS };
  if (decision === 'wait') return { againMs: SOON_MS };
  if (decision === 'start') return restart(deps, { record, state, restartsMs: [...restartsMs, nowMs] }, signal);
  const told =
    decision === 'give-up'
      ? `was restarted ${RESTARTS.most} times within 10 minutes and will not be restarted again automatically`
      : null;
  await note(deps, { record, change: { wanted: 'stopped' }, told }, signal);
  return { againMs: SOON_MS };
};

type Restart = { readonly record: VmRecord; readonly state: Unclaimed['state']; readonly restartsMs: number[] };

const restart = async (deps: VmsDeps, { record, state, restartsMs }: Restart, signal: AbortSignal): Promise<Looked> => {
  const { value: row, modRevision } = record;
  const { name, id } = row.spec;
  const plan = async (found: VmRecord | null) => {
    if (found?.modRevision !== modRevision || (await deps.claims.claimed(signal)).has(id))
      throw new AppError('CONFLICT', { message: `VM ${name} is already being handled by another operation` });
    const now = await survey(deps, signal);
    const needs = needsOf(row.spec);
    // It is not started into a full pool.
    const wish = { ...needs, pools: needs.pools.map((pool) => ({ ...pool, bytes: 0 })) };
    // Where it has just failed twice is the last place to try.
    const node = await now
      .place(restartsMs.length === 1 ? { ...wish, node: row.node } : { ...wish, notOn: [row.node] })
      .catch(() => now.place(wish));
    const detail = `Restarting VM ${name} on node ${node} because ${restartReason(state, row.node)}`;
    const told = await deps.events.toPut({ type: 'vm.restarted', subject: name, detail }, signal);
    const turn = whileUnclaimed(deps, row, now);
    return {
      records: [{ value: { ...row, node, restartsMs, isStranded: false, move: undefined }, modRevision }],
      turn: { ...turn, then: [...turn.then, told] },
    } as const;
  };
  try {
    await beginTask(deps, { name, kind: 'vm.start', plan }, { actor: QUORATE, signal });
  } catch (error) {
    if (isAppError(error) && REFUSALS.includes(error.code)) {
      if (!row.isStranded)
        await note(
          deps,
          {
            record,
            change: { isStranded: true },
            told: `cannot be restarted until a suitable node is available: ${error.message}`,
          },
          signal,
        );
      return { againMs: LATER_MS };
    }
    if (isAppError(error, 'VM_BUSY')) return { againMs: LATER_MS };
    if (!isAppError(error, 'CONFLICT')) throw error;
  }
  return { againMs: SOON_MS, holdsUp: true };
};

const restartReason = (state: Unclaimed['state'], node: string): string => {
  if (state === 'lost') return `its node ${node} is unreachable and the VM's lease has expired`;
  if (state === 'crashed') return `its QEMU process on ${node} exited unexpectedly`;
  if (state === 'absent') return `it should be running, but its node ${node} has no record of it`;
  return `it should be running, but its node ${node} reported it as ${state}`;
};

type Note = { readonly record: VmRecord; readonly change: Partial<VmRow>; readonly told: string | null };

const note = async (
  deps: VmsDeps,
  { record: { value, modRevision }, change, told }: Note,
  signal: AbortSignal,
): Promise<void> => {
  const { claims, events, store } = deps;
  const { name, id } = value.spec;
  const event =
    told === null
      ? []
      : [await events.toPut({ type: 'vm.failed', subject: name, detail: `VM ${name} ${told}` }, signal)];
  await commit(
    deps,
    {
      compares: [store.unchanged(name, modRevision), claims.unclaimed(id)],
      then: [...event, store.put({ ...value, ...change })],
    },
    { signal },
  );
};

const whileUnclaimed = ({ claims }: VmsDeps, { spec }: VmRow, { look: { turn } }: Survey): Txn => ({
  ...turn,
  compares: [...turn.compares, claims.unclaimed(spec.id)],
});

/** Whether it has `ha` and its node has no heartbeat: it is not bound to that node then. */
export const hasLostItsNode = async (deps: VmsDeps, { spec, node }: VmRow, signal: AbortSignal): Promise<boolean> =>
  spec.ha && !(await deps.nodes(signal)).some((one) => one.name === node && one.isAlive);

/** For what people ask of such a machine: another node, which has `memoryBytes` for it. Throws VM_BUSY until the claim is over, and as `placeVm` does. */
export const planElsewhere = async (
  deps: VmsDeps,
  { row, memoryBytes }: { readonly row: VmRow; readonly memoryBytes: number },
  signal: AbortSignal,
) => {
  await deps.claims.requireUnclaimed(row, { but: null, signal });
  const now = await survey(deps, signal);
  const node = await now.place({ ...needsOf(row.spec), memoryBytes, ...(memoryBytes === 0 ? { nics: [] } : {}) });
  return { row: { ...row, node, move: undefined }, turn: whileUnclaimed(deps, row, now) };
};
