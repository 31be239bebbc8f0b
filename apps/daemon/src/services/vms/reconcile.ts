/**
 * Brings records in line with what nodes have, never the other way round: a machine without a record gets one, a record follows the machine to the node that
 * runs it. Nothing here stops a process or removes a disk that a node knows. It runs when a node links, and when a job has failed.
 */
import type { VmTask } from '@quorate/core/api/vms';
import { hasProcess, type VmSpec, type VmStatus } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { errorChain } from '@quorate/core/errors/app-error';
import { createOneAtATime } from '../../kit/one-at-a-time';
import { commit } from '../../store/txn';
import type { VmRecord, VmRow, VmsLook } from '../../store/vms-store';
import type { VmsDeps } from './deps';
import { wantedBy } from './lifecycle';
import { beginTask, isAlive, openJobOf } from './tasks';
import { askNodes } from './view';

const AGAIN_MS = 2_000;
const TRIES = 30;
const MAKING = ['vm.create', 'vm.clone', 'vm.restore'];
const QUORATE = { name: 'quorate' };

type Kept = { readonly node: string; readonly spec: VmSpec; readonly status: VmStatus };
/** `forget`: what the node keeps is left over from before the machine went elsewhere. */
type Step = { readonly row: VmRow; readonly modRevision: bigint; readonly told?: string } | 'forget' | null;

export const createReconciling = (deps: VmsDeps) => {
  const { clock, links, logger, signal } = deps;
  const inTurn = createOneAtATime();
  const waiting = new Set<string>();

  const soon = (node: string): void => {
    if (waiting.has(node)) return;
    waiting.add(node);
    void inTurn(async () => {
      await deps.untilServing(signal);
      waiting.delete(node);
      for (let tries = 1; links.linked().includes(node); tries += 1) {
        const error = await reconcile(deps, node).then(
          () => null,
          (thrown: unknown) => thrown,
        );
        if (error === null || signal.aborted) return;
        if (tries === TRIES) return logger.warn({ node, chain: errorChain(error) }, 'the machines of a node could not be compared with their records');
        await clock.sleep(AGAIN_MS, signal);
      }
    }, signal).catch(() => undefined);
  };
  /** Looks at its node when the job is over without having done its work. */
  const watch = ({ jobId, node }: VmTask): void => {
    const follow = async (): Promise<void> => {
      for await (const { phase } of deps.queue().jobs.watch(jobId, signal)) if (phase === 'failed' || phase === 'cancelled') return soon(node);
    };
    void follow().catch(() => undefined);
  };
  return { soon, watch };
};

const reconcile = async (deps: VmsDeps, node: string): Promise<void> => {
  const { links, signal, store } = deps;
  for (let isChanged = true; isChanged; ) {
    isChanged = false;
    // Records first: a machine that is made or deleted meanwhile changes the turn.
    const look = await store.look(signal);
    const { vms } = await links.call({ node, call: vmCalls.specs }, {}, { signal });
    for (const kept of vms) {
      const step = await decide(deps, look, { ...kept, node });
      if (step === null) continue;
      isChanged = true;
      if (step === 'forget') await links.call({ node, call: vmCalls.undefine }, { id: kept.spec.id, fence: String(look.revision) }, { signal });
      else await write(deps, look, step);
      break;
    }
    if (isChanged) continue;
    const known = new Set(vms.map(({ spec }) => spec.id));
    for (const record of look.vms) if (record.value.node === node && !known.has(record.value.spec.id)) await takeOutUnmade(deps, record);
  }
};

const decide = async (deps: VmsDeps, look: VmsLook, kept: Kept): Promise<Step> => {
  const { generation, signal, store } = deps;
  const { node, spec, status } = kept;
  // Its node asks by itself what came of the move.
  if (status.state === 'migrating') return null;
  const isRunning = hasProcess(status.state);
  const found = look.vms.find(({ value }) => value.spec.id === spec.id);
  if (found === undefined) {
    if (look.unreadable.includes(spec.name)) return null;
    return !isRunning && (await store.wasDeleted(spec.id, signal)) ? 'forget' : adoption(look, kept);
  }
  const { value: row, modRevision } = found;
  if (isAlive(await openJobOf(deps, row, signal))) return null;
  const followed = { ...row, node, spec: { ...spec, name: row.spec.name }, wanted: spec.ha && !isRunning ? row.wanted : wantedBy(status) };
  if (row.node === node) {
    // Since a restore the node may know better; one that could not be started takes no memory.
    const isStale = row.task?.generation !== generation || (!row.task.isDone && !spec.ha && !isRunning);
    return isStale && JSON.stringify(followed) !== JSON.stringify(row) ? { row: followed, modRevision } : null;
  }
  const there = (await askNodes(deps, [row.node], signal)).get(row.node);
  if (row.spec.ha || there?.has(spec.id)) return isRunning ? null : 'forget';
  return there === undefined && !isRunning ? null : { row: followed, modRevision, told: `${spec.name} is on ${node}, not on ${row.node} as its record said` };
};

const adoption = ({ vms }: VmsLook, { node, spec, status }: Kept): Step => {
  const isTaken = vms.some(({ value }) => value.spec.name === spec.name);
  const name = isTaken ? `${spec.name.slice(0, 30)}-${spec.id.slice(0, 8)}` : spec.name;
  const row: VmRow = { v: 1, spec: { ...spec, name }, node, wanted: wantedBy(status), task: null };
  return { row, modRevision: 0n, told: `${node} has ${spec.name}, of which there was no record${isTaken ? `; that name is taken, it is called ${name}` : ''}` };
};

const write = async (deps: VmsDeps, { turn }: VmsLook, { row, modRevision, told }: Exclude<Step, 'forget' | null>): Promise<void> => {
  const { events, signal, store } = deps;
  const { name } = row.spec;
  const event = told === undefined ? [] : [await events.toPut({ type: 'vm.adopted', subject: name, detail: told }, signal)];
  await commit(deps, { compares: [...turn.compares, store.unchanged(name, modRevision)], then: [...turn.then, store.put(row), ...event] }, { signal });
};

/** A machine whose making failed before any node knew it goes again, with what was made of its disks. */
const takeOutUnmade = async (deps: VmsDeps, record: VmRecord): Promise<void> => {
  const { generation, signal } = deps;
  const { task, spec } = record.value;
  if (task === null || task.isDone || task.generation !== generation || !MAKING.includes(task.kind)) return;
  const job = await openJobOf(deps, record.value, signal);
  // The original of a clone names that job as well.
  if (job?.payload['name'] !== spec.name || isAlive(job)) return;
  const plan = async (found: VmRecord | null) => {
    if (found?.modRevision !== record.modRevision) throw new Error('it was changed meanwhile');
    return { records: [{ ...found, value: { ...found.value, wanted: 'stopped' } }] } as const;
  };
  await beginTask(deps, { name: spec.name, kind: 'vm.delete', plan }, { actor: QUORATE, signal });
};

const HAPPENINGS: Partial<Record<VmStatus['state'], readonly [type: 'vm.started' | 'vm.stopped' | 'vm.failed', words: string]>> = {
  running: ['vm.started', 'runs again'],
  'powered-off': ['vm.stopped', 'has powered itself off'],
  crashed: ['vm.failed', 'has lost its process'],
  panicked: ['vm.failed', 'has panicked'],
  'out-of-space': ['vm.failed', 'is held, for want of room'],
  'io-error': ['vm.failed', 'is held, for an error of its disk'],
};

type Told = { readonly status: VmStatus; readonly node: string; readonly signal: AbortSignal };

/** A node tells of its own machines only. */
export const hear = async (deps: VmsDeps, { status, node, signal }: Told): Promise<Record<string, never>> => {
  const { events, store } = deps;
  const [type, words] = HAPPENINGS[status.state] ?? [];
  while (type !== undefined) {
    const found = (await store.look(signal)).vms.find(({ value }) => value.spec.id === status.id && value.node === node);
    if (found === undefined || found.value.heardSince === status.since) break;
    const { value: row, modRevision } = found;
    const { name, ha } = row.spec;
    const isBusy = isAlive(await openJobOf(deps, row, signal));
    const wanted = isBusy || (ha && status.state === 'crashed') ? row.wanted : wantedBy(status);
    const detail = `${name} ${words} on ${node}${status.detail === null ? '' : `: ${status.detail.slice(0, 300)}`}`;
    const then = [store.put({ ...row, wanted, heardSince: status.since }), await events.toPut({ type, subject: name, detail }, signal)];
    if ((await commit(deps, { compares: [store.unchanged(name, modRevision)], then }, { signal })).ok) break;
  }
  return {};
};
