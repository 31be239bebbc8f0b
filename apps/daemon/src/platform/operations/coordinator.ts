/** The loop in which every replica follows the open operations, and the leader runs their steps. See DESIGN.md. */

import { errorChain } from '@quorate/core/errors/app-error';
import { excludes } from '@quorate/core/tasks/exclusion';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { type Changes, type Loop, runLoop } from '@quorate/kit/loop';
import { watchForWakeUps } from '../store/wake-watch';
import { type AdvanceDeps, advance } from './advance';
import { type OperationDefinition, toOperation } from './definition';
import type { OperationRecord, StoredOperation } from './store';
import { endOperation, isCancellationDue } from './transitions';

export type CoordinatorDeps = AdvanceDeps & {
  readonly clock: Pick<Clock, 'monotonic' | 'now' | 'sleep'>;
  readonly definitions: ReadonlyMap<string, OperationDefinition>;
  readonly etcd: Pick<EtcdClient, 'watch'>;
  /** Without it, the loop never pauses. */
  readonly changes?: Changes;
  readonly isLeader: () => boolean;
  readonly signal: AbortSignal;
  readonly untilServing: (signal: AbortSignal) => Promise<void>;
};

/** This replica's turn as the runner of one operation. `sinceMs` is monotonic. */
type Tenure = {
  readonly controller: AbortController;
  readonly sinceMs: number;
  readonly isCanceled: boolean;
  readonly needsLeadership: boolean;
};

type Round = { readonly open: readonly OperationRecord[]; readonly busyVersion: string | undefined };

const ACTIVE_INTERVAL_MS = 1_000;
const IDLE_INTERVAL_MS = 10_000;
/** A step does not time out this soon after a replica has taken over. */
const TAKEOVER_GRACE_MS = 120_000;

/** Starts the loop, and returns the function that wakes it. */
export const startCoordinator = (deps: CoordinatorDeps): (() => void) => {
  const { definitions, logger, store } = deps;
  const background = createBackground(deps, () => loop.wake());
  const runner = createRunner(deps, background);
  let isActive = false;

  const run = async (signal: AbortSignal): Promise<void> => {
    await deps.untilServing(signal);
    // This comes first, because the read fails on a replica that has lost the quorum.
    if (!deps.isLeader()) runner.stopWhere(({ needsLeadership }) => needsLeadership);
    // A step that ends during the read can make its result outdated.
    const busy = background.listBusy();
    const { current, restored } = await store.readOpen({ signal });
    const open = current.map(({ value }) => value);
    isActive = open.some(({ state }) => state === 'running');
    const version = current.map(({ modRevision }) => modRevision).join();
    for (const definition of definitions.values()) {
      const own = open.filter(({ kind }) => kind === definition.kind);
      const toFollowed = (record: OperationRecord) =>
        toOperation(definition, { ...record, isSuspended: record.isSuspended || mustSuspend(record, open) });
      if (definition.follow)
        background.run(definition.kind, version, async () => definition.follow?.(own.map(toFollowed), signal));
    }
    runner.stopWhere((_, id) => !open.some((record) => record.id === id));
    for (const found of current) runner.offer(found, { open, busyVersion: busy.get(found.value.id) });
    for (const { value, modRevision: expected } of deps.isLeader() ? restored : []) {
      const record = endOperation(value, deps.clock.now(), 'interrupted');
      if (await store.write({ record, expected, also: [] }, signal))
        logger.warn({ id: value.id, kind: value.kind }, 'ended an operation from restored data as interrupted');
    }
  };
  const loop: Loop = runLoop({
    name: 'operations',
    everyMs: () => (isActive ? ACTIVE_INTERVAL_MS : IDLE_INTERVAL_MS),
    pause: { until: deps.changes, unless: () => isActive },
    backoff: { baseMs: ACTIVE_INTERVAL_MS / 2, maxMs: 2 * ACTIVE_INTERVAL_MS },
    wake: watchForWakeUps(deps.etcd, { prefix: store.prefix, signal: deps.signal }),
    signal: deps.signal,
    logger,
    run,
  });
  return loop.wake;
};

/** Only an emergency shutdown can be open together with an operation that it excludes. */
const mustSuspend = (record: OperationRecord, open: readonly OperationRecord[]): boolean =>
  open.some((other) => other.id !== record.id && other.group === 'shutdown' && excludes(other, record));

/**
 * Runs work without waiting for it, at most once at a time for each key, so that no operation delays another one.
 * `version` identifies the records that the work is based on.
 */
const createBackground = ({ clock, logger, signal }: CoordinatorDeps, wake: () => void) => {
  const busy = new Map<string, { readonly version: string; isDue: boolean }>();
  const lastErrors = new Map<string, string>();
  const execute = async (key: string, work: () => Promise<void>): Promise<void> => {
    try {
      await work();
      lastErrors.delete(key);
    } catch (error) {
      const chain = errorChain(error);
      if (!signal.aborted && lastErrors.get(key) !== chain.join())
        logger.warn({ key, chain }, 'failed to advance an operation');
      lastErrors.set(key, chain.join());
      // Only the shutdown of the replica ends the sleep with an error.
      await clock.sleep(ACTIVE_INTERVAL_MS, signal).catch(() => undefined);
      wake();
    }
    if (busy.get(key)?.isDue) wake();
    busy.delete(key);
  };
  /** Requests another round, as soon as no work runs for this key. */
  const repeat = (key: string): void => {
    const running = busy.get(key);
    if (running === undefined) wake();
    else running.isDue = true;
  };
  return {
    repeat,
    /** Returns the version of the work that runs for each key. */
    listBusy: (): ReadonlyMap<string, string> => new Map([...busy].map(([key, { version }]) => [key, version])),
    run: (key: string, version: string, work: () => Promise<void>): void => {
      const running = busy.get(key);
      if (running === undefined) {
        busy.set(key, { version, isDue: false });
        void execute(key, work);
      } else if (running.version !== version) repeat(key);
    },
  };
};

const createRunner = (deps: CoordinatorDeps, background: ReturnType<typeof createBackground>) => {
  const { clock } = deps;
  const tenures = new Map<string, Tenure>();
  const stopWhere = (matches: (tenure: Tenure, id: string) => boolean): void => {
    for (const [id, tenure] of tenures) {
      if (!matches(tenure, id)) continue;
      tenure.controller.abort();
      tenures.delete(id);
    }
  };
  const runStep = async (definition: OperationDefinition, found: StoredOperation): Promise<void> => {
    const { id, isCanceled } = found.value;
    const needsLeadership = definition.runsHere === undefined;
    const tenure = tenures.get(id) ?? {
      controller: new AbortController(),
      sinceMs: clock.monotonic(),
      needsLeadership,
    };
    tenures.set(id, { ...tenure, isCanceled });
    const signal = AbortSignal.any([deps.signal, tenure.controller.signal]);
    const mayTimeOut = clock.monotonic() - tenure.sinceMs >= TAKEOVER_GRACE_MS;
    try {
      // A write wakes the loop, so a detail that keeps changing would make it spin.
      if (await advance(deps, { definition, found, mayTimeOut }, signal))
        await clock.sleep(ACTIVE_INTERVAL_MS / 2, signal);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  };
  /** Does what is due for one operation. `busyVersion` is set if its step was running when the record was read. */
  const offer = (found: StoredOperation, { open, busyVersion }: Round): void => {
    const { value: record, modRevision: expected } = found;
    const definition = deps.definitions.get(record.kind);
    if (definition === undefined) return;
    const isRunner =
      record.state !== 'stopped' && (definition.runsHere?.(toOperation(definition, record)) ?? deps.isLeader());
    const isSuspended = mustSuspend(record, open);
    const mustStop = ({ isCanceled }: Tenure) =>
      !isRunner || isSuspended || (!isCanceled && isCancellationDue(definition, record));
    stopWhere((tenure, id) => id === record.id && mustStop(tenure));
    if (!isRunner) return;
    const version = String(expected);
    if (busyVersion !== undefined) {
      if (busyVersion !== version) background.repeat(record.id);
    } else if (isSuspended !== record.isSuspended) {
      const changed = { ...record, isSuspended, stepAtMs: clock.now() };
      background.run(
        record.id,
        version,
        async () => void (await deps.store.write({ record: changed, expected, also: [] }, deps.signal)),
      );
    } else if (!isSuspended) background.run(record.id, version, () => runStep(definition, found));
  };
  return { offer, stopWhere };
};
