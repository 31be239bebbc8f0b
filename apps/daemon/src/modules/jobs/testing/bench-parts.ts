/**
 * What `npm run bench:jobs` needs of the daemon: etcd as the daemon runs it, the engine on top of it, and etcd alone through the same client.
 * The benchmark loads the bundle of this file in processes of its own; nothing of the product imports it.
 */
import { setMaxListeners } from 'node:events';
import { mkdirSync, rmSync } from 'node:fs';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { RETRY_DEFAULTS } from '@quorate/core/jobs/retry';
import type { EtcdClient } from '@quorate/etcd/api';
import { createEtcdClient } from '@quorate/etcd/client';
import { createTestMember, testCerts } from '@quorate/etcd/testing/test-member';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { anyKind } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { ENQUEUE_OPS_MAX, type NewJob } from '../queue/enqueue';

export type BenchCerts = { readonly caPem: string; readonly certPem: string; readonly keyPem: string };
export type BenchEtcd = {
  readonly urls: readonly string[];
  readonly certs: BenchCerts;
  readonly stop: () => Promise<void>;
};

const QUOTA_BYTES = 8 * 1024 ** 3;

/** One member for each address, as one cluster, with mutual TLS and every commit on disk. */
export const startBenchEtcd = async ({
  dir,
  addresses,
}: {
  dir: string;
  addresses: readonly string[];
}): Promise<BenchEtcd> => {
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  const certs = testCerts(dir, addresses);
  const drafts = await Promise.all(
    addresses.map((address, at) => createTestMember({ directory: dir, name: `m${at}`, address, certs })),
  );
  for (const { client } of drafts) client.close();
  const initialCluster = drafts.map(({ flags }) => `${flags.name}=${flags.peerUrl}`).join(',');
  const members = await Promise.all(
    drafts.map(({ flags: { name } }, at) => {
      const flags = { ...drafts[at]?.flags, initialCluster, quotaBackendBytes: QUOTA_BYTES };
      return createTestMember({ directory: dir, name, address: addresses[at] ?? '', certs, flags: () => flags });
    }),
  );
  const stop = async (): Promise<void> => {
    for (const { client } of members) client.close();
    await Promise.all(members.map(({ kill }) => kill()));
    rmSync(dir, { recursive: true, force: true });
  };
  await Promise.all(members.map(({ start }) => start())).catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  const { caPem, certPem, keyPem } = certs;
  return { urls: members.map(({ flags }) => flags.clientUrl), certs: { caPem, certPem, keyPem }, stop };
};

type Connect = { readonly url: string; readonly certs: BenchCerts };
const connect = ({ url, certs }: Connect): EtcdClient => createEtcdClient({ url, ...certs });

/** Keys below which etcd alone is measured. */
const RAW = `${keys.jobs.root}raw/`;

/** etcd alone. */
export const connectRaw = (to: Connect) => {
  const client = connect(to);
  let count = 0;
  return {
    put: async (value: Uint8Array): Promise<void> => {
      count += 1;
      await client.txn(
        { compares: [], then: [{ kind: 'put', key: `${RAW}${process.pid}-${count}`, value }] },
        { timeoutMs: 30_000 },
      );
    },
    /** Bytes of the database as it is, and those in use once its history is gone. */
    size: async (): Promise<{ asIs: number; compacted: number }> => {
      const { dbSizeBytes, revision } = await client.status();
      await client.compact(revision, { timeoutMs: 600_000 });
      await client.defragment({ timeoutMs: 600_000 });
      return { asIs: Number(dbSizeBytes), compacted: Number((await client.status()).dbSizeBytes) };
    },
    close: async (): Promise<void> => client.close(),
  };
};

export type OursOptions = Connect & { readonly replica: string; readonly concurrency: number; readonly work: boolean };
/** Runs a job; what it returns is waited for. */
type Handler = (payload: { readonly at: number }) => Promise<void> | void;

/** The engine of one replica. */
export const connectOurs = async (options: OursOptions, handler: Handler) => {
  const client = connect(options);
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const schema = z.object({ at: z.number(), text: z.string() });
  const run = async (payload: z.output<typeof schema>): Promise<null> => {
    await handler(payload);
    return null;
  };
  const kind = anyKind({ kind: 'bench.run', schema, run });
  const { replica, concurrency } = options;
  const deps = { etcd: client, clock: systemClock, logger: silentLogger, random: Math.random, signal: over.signal };
  const engine = createJobsEngine(deps, { replica, concurrency, ttlSeconds: 5, kinds: [kind] });
  const queueId = await engine.queueId('default');
  const working = options.work ? engine.work(openPass(stop.signal)) : Promise.resolve();
  const jobOf = (payload: JobRecord['payload']): NewJob => ({ queueId, priority: 5, record: recordOf(payload) });
  return {
    one: async (payload: JobRecord['payload']): Promise<void> => void (await engine.enqueuer.enqueue([jobOf(payload)])),
    many: async (payloads: readonly JobRecord['payload'][]): Promise<void> => {
      // One operation a job, and one for their queue.
      const together = ENQUEUE_OPS_MAX - 1;
      const parts = Array.from({ length: Math.ceil(payloads.length / together) }, (_, at) =>
        payloads.slice(at * together, (at + 1) * together).map(jobOf),
      );
      await Promise.all(parts.map((part) => engine.enqueuer.enqueue(part)));
    },
    isReady: async (): Promise<boolean> => engine.board.open.of(queueId).isWhole,
    close: async (): Promise<void> => {
      stop.abort();
      await working;
      over.abort();
      client.close();
    },
  };
};

const { attempts, firstMs: first, factor, capMs: cap } = RETRY_DEFAULTS;
/** As the service makes it for a request that says nothing but kind and payload. */
const recordOf = (payload: JobRecord['payload']): JobRecord => ({
  v: 1,
  kind: 'bench.run',
  queue: 'default',
  payload,
  createdAtMs: Date.now(),
  createdBy: 'bench',
  attempts: 0,
  retry: { attempts, first, factor, cap },
});
