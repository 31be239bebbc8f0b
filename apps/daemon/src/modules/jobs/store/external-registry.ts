/**
 * Stores the registrations of external workers in etcd. Each registration has its own lease, which any replica renews
 * when it serves a request from that worker.
 */

import { filterBySearch } from '@quorate/core/api/search';
import type { ListWorkersOutputSchema, Worker } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import type { WorkerRecord } from '@quorate/core/jobs/job-record';
import type { KeyValue } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { readOrNull, workerCodec } from './records';
import {
  changeWorker,
  getWorkerProcess,
  type JobRequests,
  type JobsEtcd,
  type Registration,
  readClaims,
  registerWorker,
} from './worker-store';

/** The maximum number of job kinds, and of queues, that are stored per worker. The latest requests are kept. */
const KINDS_MAX = 256;
const READ_PAGE_SIZE = 500;
const MAX_TRIES = 5;
export const EXTERNAL_ID_PREFIX = 'x-';

export type ExternalWorker = JobRequests & {
  readonly registration: Registration;
  /** The mod revision of the registration key. */
  readonly modRevision: bigint;
  readonly name: string;
  readonly startedAtMs: number;
  readonly leaseSeconds: number;
};

export type ExternalRegistry = {
  readonly register: (
    input: { readonly name: string; readonly lease: number },
    signal: AbortSignal,
  ) => Promise<ExternalWorker>;
  /**
   * Reads a registration. Throws `WORKER_UNKNOWN` if the ID is not registered, has expired or belongs to a built-in
   * worker.
   */
  readonly find: (id: string, signal: AbortSignal) => Promise<ExternalWorker>;
  /**
   * Rewrites the registration before a claim request, which invalidates all earlier requests. Returns the
   * revision that the new request's claims must compare. Also stores the requested kinds, so that users can be warned
   * about kinds that no worker runs. Throws `WORKER_UNKNOWN`.
   */
  readonly call: (worker: ExternalWorker, requests: JobRequests, signal: AbortSignal) => Promise<bigint>;
  /** Renews the lease. Throws `WORKER_UNKNOWN` if the lease has expired. */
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
    // Worker IDs are never reused, so a worker that was fenced off cannot become valid again.
    const id = `${EXTERNAL_ID_PREFIX}${toSlug(name)}-${randomHex(8)}`;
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
  call: async (knownWorker, requests, signal) => {
    let worker = knownWorker;
    const createError = () =>
      new AppError('CONFLICT', {
        message: `worker ${knownWorker.registration.id} sent several claim requests at the same time`,
        hint: 'Send only one claim request at a time for each worker.',
      });
    return retryOnConflict({ signal, maxAttempts: MAX_TRIES, createError }, async () => {
      const { registration, modRevision, name, startedAtMs, leaseSeconds } = worker;
      const external = {
        leaseSeconds,
        mark: randomHex(8),
        ...mergeRequests(worker, requests),
      };
      const revision = await changeWorker(
        etcd,
        { worker: registration, modRevision, record: { v: 1, replica: name, startedAtMs, external } },
        signal,
      );
      if (revision !== null) return revision;
      worker = await findWorker(etcd, registration.id, signal);
      return RETRY;
    });
  },
  renew: async ({ registration: { id, lease } }, signal) => {
    const { ttlSeconds } = await etcd.leaseKeepAliveOnce(lease, { signal });
    if (ttlSeconds === 0) throw unknownWorkerError(id);
  },
  list: async ({ limit, cursor = '', search }, signal) => {
    const { claims } = await readClaims(etcd, {}, signal);
    const running = new Map<string, number>();
    // A replica is listed once, and its count includes its long jobs.
    for (const { worker, jobs } of claims)
      running.set(getWorkerProcess(worker), (running.get(getWorkerProcess(worker)) ?? 0) + jobs.length);
    const workers: Worker[] = [];
    let total = 0;
    // Only live workers have a record, so it is cheap to read and count all of them.
    for (let from: string = keys.jobs.workers, more = true; more;) {
      const page = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.jobs.workers, limit: READ_PAGE_SIZE, from }, { signal }),
      );
      const all = page.kvs.flatMap((kv) => toWorkerViews(kv, running));
      const matching = filterBySearch(all, search, ({ id, name, type, kinds, commands }) => [
        id,
        name,
        type,
        ...kinds,
        ...(commands ?? []),
      ]);
      total += matching.length;
      if (workers.length <= limit) workers.push(...matching.filter(({ id }) => id > cursor));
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

/** Adds a claim request to what a worker has requested before. A request without kinds adds nothing. */
const mergeRequests = (earlier: JobRequests, latest: JobRequests) => {
  const requests = [latest, earlier].filter(({ kinds }) => kinds.length > 0);
  const merge = (names: readonly string[]): string[] => [...new Set(names)].slice(0, KINDS_MAX);
  const acceptsAnyQueue = requests.some(({ queues }) => queues === undefined);
  return {
    kinds: merge(requests.flatMap(({ kinds }) => kinds)),
    queues: acceptsAnyQueue ? undefined : merge(requests.flatMap(({ queues }) => queues ?? [])),
  };
};

/** Returns true if the worker's registration already lists the kinds and queues of a claim request. */
export const hasRequested = ({ kinds, queues }: JobRequests, request: JobRequests): boolean =>
  request.kinds.every((kind) => kinds.includes(kind)) &&
  (queues === undefined || (request.queues?.every((queue) => queues.includes(queue)) ?? false));

const findWorker = async (etcd: JobsEtcd, id: string, signal: AbortSignal): Promise<ExternalWorker> => {
  const kv = await etcd.get(keys.jobs.worker(id), { signal });
  const found = kv === null ? null : parseExternalWorker(kv);
  if (found === null) throw unknownWorkerError(id);
  return found;
};

export const unknownWorkerError = (id: string): AppError =>
  new AppError('WORKER_UNKNOWN', {
    message: `external worker ${id} is not registered, or has missed its heartbeats`,
    data: { id },
  });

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

const workerIdFromKey = (kv: KeyValue): string => kv.key.slice(keys.jobs.workers.length);

/** Parses a registration. Returns null for a built-in worker or an unreadable record. */
const parseExternalWorker = (kv: KeyValue): ExternalWorker | null => {
  const record = readOrNull(kv, workerCodec.decode);
  if (record?.external === undefined) return null;
  const registration = { id: workerIdFromKey(kv), lease: kv.lease, fence: kv.createRevision };
  const { leaseSeconds, kinds = [], queues } = record.external;
  return {
    registration,
    modRevision: kv.modRevision,
    name: record.replica,
    startedAtMs: record.startedAtMs,
    leaseSeconds,
    kinds,
    queues,
  };
};

const toWorkerViews = (kv: KeyValue, running: ReadonlyMap<string, number>): Worker[] => {
  const record = readOrNull(kv, workerCodec.decode);
  if (record === null || record.isLong) return [];
  const { replica, startedAtMs, external, commands = null } = record;
  const view = {
    id: workerIdFromKey(kv),
    name: replica,
    startedAt: new Date(startedAtMs).toISOString(),
    running: running.get(getWorkerProcess(workerIdFromKey(kv))) ?? 0,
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

/** Returns true for the ID of an external worker. The IDs of built-in workers have a shorter random suffix. */
export const isExternalId = (id: string): boolean => /^x-.*-[0-9a-f]{16}$/.test(id);

const toSlug = (name: string): string =>
  name
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .slice(0, 40);
