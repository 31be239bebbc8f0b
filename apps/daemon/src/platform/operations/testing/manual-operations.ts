/** The real engine without its loop, for tests that run one step at a time. */
import { createHash } from 'node:crypto';
import type { NewEvent } from '@quorate/core/events/event';
import type { JobCaller } from '@quorate/core/jobs/job-access';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import type { AuditedMutationContext } from '../../store/txn';
import { advance } from '../advance';
import type { OperationData, OperationDefinition } from '../definition';
import { createOperations } from '../service';
import { createOperationStore, type OperationRecord, type OperationStore } from '../store';

const { signal } = new AbortController();

/** Returns the request of an administrator. Requests with the same `key` are retries of each other. */
export const asAdmin = (key = 'first'): AuditedMutationContext<JobCaller> => ({
  actor: { name: 'ada', role: 'admin', scopes: null } as JobCaller,
  idempotency: {
    seed: (label) =>
      createHash('sha256')
        .update(key + label)
        .digest(),
    isRetry: false,
  },
  audit: { change: () => undefined },
  signal,
});

/** Creates an engine on etcd. `events` collects the types of the events. */
export const createManualOperations = (etcd: EtcdClient, generation = 1) => {
  const events: string[] = [];
  const toPut = async ({ type }: NewEvent): Promise<Op> => ({
    kind: 'put',
    key: 'event',
    value: Buffer.from(String(events.push(type))),
  });
  const context = { etcd, generation, signal, clock: systemClock, events: { toPut }, logger: silentLogger };
  const operations = createOperations({
    ...context,
    isLeader: () => true,
    untilServing: async () => undefined,
  });
  const store = createOperationStore(context);
  return {
    operations,
    events,
    readLatest: async (): Promise<OperationRecord | undefined> => (await store.list(signal))[0],
    /** Runs the current step of every open operation once, as the leader does. */
    lead: async (): Promise<void> => {
      for (const found of (await store.readOpen({ signal })).current) {
        const definition = operations.definitions.get(found.value.kind);
        if (definition !== undefined && found.value.state !== 'stopped')
          await advance({ ...context, store }, { definition, found, mayTimeOut: true }, signal);
      }
    },
  };
};

type Fields = Pick<OperationRecord, 'data' | 'step'> & Partial<OperationRecord>;

export const exampleOperation = (fields: Fields & Pick<OperationRecord, 'group' | 'kind'>): OperationRecord => ({
  ...{ v: 1, id: 'a', title: 'example', subject: null, generation: 1, state: 'running', stepAtMs: 0, detail: null },
  ...{ notes: [], attempt: 1, failure: null, isCanceled: false, isSuspended: false },
  ...{ startedBy: 'ada', startedAtMs: 0, endedAtMs: null, ...fields },
});

/** Keeps one operation in memory. The test can replace `record`. */
export const createOperationInMemory = <Data extends OperationData>(
  definition: OperationDefinition<Data>,
  fields: Fields,
  now: () => number,
) => {
  const write: OperationStore['write'] = async ({ record }) => {
    operation.record = record;
    return { value: record, modRevision: 1n };
  };
  const deps = {
    clock: { now },
    events: { toPut: async () => ({}) as Op },
    logger: silentLogger,
    store: { write } as OperationStore,
  };
  const operation = {
    record: exampleOperation({ kind: definition.kind, group: definition.group, ...fields }),
    /** Runs the current step once, unless the operation has stopped or ended. */
    advance: async (): Promise<void> => {
      const found = { value: operation.record, modRevision: 1n };
      if (found.value.state === 'running' || found.value.state === 'paused')
        await advance(deps, { definition, found, mayTimeOut: true }, signal);
    },
  };
  return operation;
};
