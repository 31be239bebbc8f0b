/** Registrations of workers from outside: each under its own lease, which whatever replica is asked keeps alive. */

import { searched } from '@quorate/core/api/search';
import type { ListWorkersOutputSchema, Worker } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import type { WorkerRecord } from '@quorate/core/jobs/job-record';
import type { KeyValue } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { readOrNull, workerCodec } from '../store/records';
import { changeWorker, type JobsEtcd, type Registration, readClaims, registerWorker } from '../store/worker-store';

/** Of one worker; the newest stay. */
const KINDS_MAX = 256;
const READ_AT_ONCE = 500;
const TRIES = 5;

export type ExternalWorker = {
  readonly registration: Registration;
  /** Of its registration. */
  readonly modRevision: bigint;
  readonly name: string;
  readonly startedAtMs: number;
  readonly leaseSeconds: number;
  readonly kinds: readonly string[];
};

export type ExternalRegistry = {
  readonly register: (
    input: { readonly name: string; readonly lease: number },
    signal: AbortSignal,
  ) => Promise<ExternalWorker>;
  /** Throws WORKER_UNKNOWN for one that is not registered, or no longer, or is none from outside. */
  readonly find: (id: string, signal: AbortSignal) => Promise<ExternalWorker>;
  /**
   * A call for jobs begins, which takes the place of any before it: resolves to the revision that its claims compare. Remembers what it takes, so that people
   * learn of kinds that nobody does. Throws WORKER_UNKNOWN.
   */
  readonly call: (worker: ExternalWorker, kinds: readonly string[], signal: AbortSignal) => Promise<bigint>;
  /** Renews the lease. Throws WORKER_UNKNOWN when it has ended. */
  readonly renew: (worker: ExternalWorker, signal: AbortSignal) => Promise<void>;
  readonly list: (
    page: { limit: number; cursor?: string | undefined; search?: string | undefined },
    signal: AbortSignal,
  ) => Promise<z.output<typeof ListWorkersOutputSchema>>;
};

export const createExternalRegistry = ({
  etcd,
  clock,
}: {
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
}): ExternalRegistry => ({
  register: async ({ name, lease }, signal) => {
    // An id is used once: what is fenced by it can never come back.
    const id = `x-${slugOf(name)}-${randomHex(8)}`;
    const record: WorkerRecord = { v: 1, replica: name, startedAtMs: clock.now(), external: { leaseSeconds: lease } };
    const registration = await registerWorker(etcd, { id, ttlSeconds: lease, record }, signal);
    return {
      registration,
      modRevision: registration.fence,
      name,
      startedAtMs: record.startedAtMs,
      leaseSeconds: lease,
      kinds: [],
    };
  },
  find: (id, signal) => findWorker(etcd, id, signal),
  call: async (known, asked, signal) => {
    let worker = known;
    for (let tries = 0; tries < TRIES; tries += 1) {
      const { registration, modRevision, name, startedAtMs, leaseSeconds } = worker;
      const external = {
        leaseSeconds,
        mark: randomHex(8),
        kinds: [...new Set([...asked, ...worker.kinds])].slice(0, KINDS_MAX),
      };
      const revision = await changeWorker(
        etcd,
        { worker: registration, modRevision, record: { v: 1, replica: name, startedAtMs, external } },
        signal,
      );
      if (revision !== null) return revision;
      worker = await findWorker(etcd, registration.id, signal);
    }
    throw new AppError('CONFLICT', {
      message: `worker ${known.registration.id} sent several claim requests at the same time`,
      hint: 'Send only one claim request at a time for each worker.',
    });
  },
  renew: async ({ registration: { id, lease } }, signal) => {
    const { ttlSeconds } = await etcd.leaseKeepAliveOnce(lease, { signal });
    if (ttlSeconds === 0) throw unknownWorker(id);
  },
  list: async ({ limit, cursor = '', search }, signal) => {
    const { claims } = await readClaims(etcd, {}, signal);
    const running = new Map<string, number>();
    for (const { worker, jobs } of claims) running.set(worker, (running.get(worker) ?? 0) + jobs.length);
    const workers: Worker[] = [];
    let total = 0;
    // Only those that live have a record: all are gone through, and counted.
    for (let from: string = keys.jobs.workers, more = true; more; ) {
      const page = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.jobs.workers, limit: READ_AT_ONCE, from }, { signal }),
      );
      const all = page.kvs.flatMap((kv) => viewOf(kv, running));
      const fitting = searched(all, search, ({ id, name, type, kinds, commands }) => [
        id,
        name,
        type,
        ...kinds,
        ...(commands ?? []),
      ]);
      total += fitting.length;
      if (workers.length <= limit) workers.push(...fitting.filter(({ id }) => id > cursor));
      from = `${page.kvs.at(-1)?.key}\0`;
      more = page.more;
    }
    return {
      workers: workers.slice(0, limit),
      nextCursor: workers.length > limit ? (workers[limit - 1]?.id ?? null) : null,
      total,
    };
  },
});

const findWorker = async (etcd: JobsEtcd, id: string, signal: AbortSignal): Promise<ExternalWorker> => {
  const kv = await etcd.get(keys.jobs.worker(id), { signal });
  const found = kv === null ? null : externalOf(kv);
  if (found === null) throw unknownWorker(id);
  return found;
};

export const unknownWorker = (id: string): AppError =>
  new AppError('WORKER_UNKNOWN', {
    message: `external worker ${id} is not registered, or its lease has expired`,
    data: { id },
  });

/** As the API shows a worker that has just registered. */
export const newWorkerView = ({ registration, name, startedAtMs, leaseSeconds }: ExternalWorker): Worker => ({
  ...{
    id: registration.id,
    name,
    type: 'external',
    startedAt: new Date(startedAtMs).toISOString(),
    leaseSeconds,
    running: 0,
    kinds: [],
    commands: null,
  },
});

const idOf = (kv: KeyValue): string => kv.key.slice(keys.jobs.workers.length);

/** Null for a built-in worker. */
const externalOf = (kv: KeyValue): ExternalWorker | null => {
  const record = readOrNull(kv, workerCodec.decode);
  if (record?.external === undefined) return null;
  const registration = { id: idOf(kv), lease: kv.lease, fence: kv.createRevision };
  const { leaseSeconds, kinds = [] } = record.external;
  return {
    registration,
    modRevision: kv.modRevision,
    name: record.replica,
    startedAtMs: record.startedAtMs,
    leaseSeconds,
    kinds,
  };
};

const viewOf = (kv: KeyValue, running: ReadonlyMap<string, number>): Worker[] => {
  const record = readOrNull(kv, workerCodec.decode);
  if (record === null) return [];
  const { replica, startedAtMs, external, commands = null } = record;
  const view = {
    id: idOf(kv),
    name: replica,
    startedAt: new Date(startedAtMs).toISOString(),
    running: running.get(idOf(kv)) ?? 0,
  };
  return [
    {
      ...view,
      type: external === undefined ? 'replica' : 'external',
      leaseSeconds: external?.leaseSeconds ?? null,
      kinds: external?.kinds ?? [],
      commands,
    },
  ];
};

/** Told apart from those of built-in workers, which end in fewer digits. */
export const isExternalId = (id: string): boolean => /^x-.*-[0-9a-f]{16}$/.test(id);

const slugOf = (name: string): string =>
  name
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .slice(0, 40);
