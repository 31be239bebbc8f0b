// Fake key-value store and host diagnostics services for API and dashboard tests.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { HostStats } from '@quorate/core/api/diagnostics';
import type { KvEntry } from '@quorate/core/api/kv';
import { filterBySearch } from '@quorate/core/api/search';
import { AppError } from '@quorate/core/errors/app-error';
import { planGrid } from '@quorate/core/history/grid';
import { createLogTail } from '@quorate/kit/log-tail';
import { readLog } from '../../modules/cluster/diagnostics/read-log';
import type { ApiServices } from '../../platform/rpc/services';

const SAMPLE_ENTRIES = {
  'app/settings': '{\n  "theme": "plain",\n  "retries": 3\n}',
  'db/main/master': '10.0.0.5',
  'db/reports/master': '10.0.0.7',
};

/**
 * Creates an in-memory key-value store.
 *
 * @param requireQuorum - Called before a consistent list. It should throw if the fake cluster has no quorum.
 */
export const fakeKv = (hasSampleData = false, requireQuorum: () => void = () => undefined): ApiServices['kv'] => {
  const entries = new Map<string, KvEntry>();
  let version = 4_710;
  const set = (key: string, value: string, updatedBy: string) => {
    version += 1;
    entries.set(key, { key, value, version, updatedAt: new Date().toISOString(), updatedBy });
    return { key, version };
  };
  const requireVersion = (key: string, expected: number | undefined): void => {
    const actual = entries.get(key)?.version ?? 0;
    if (expected !== undefined && expected !== actual)
      throw new AppError('STALE_EDIT', { message: `${key} has version ${actual}; version ${expected} was expected` });
  };
  const listByPrefix = (prefix = '') =>
    [...entries.values()].filter(({ key }) => key.startsWith(prefix)).sort((a, b) => (a.key < b.key ? -1 : 1));
  if (hasSampleData) for (const [key, value] of Object.entries(SAMPLE_ENTRIES)) set(key, value, 'ada');
  return {
    get: async ({ key }) =>
      entries.get(key) ?? Promise.reject(new AppError('NOT_FOUND', { message: `key ${key} does not exist` })),
    list: async ({ prefix, search, consistency }) => {
      if (consistency !== 'local') requireQuorum();
      const found = [...filterBySearch(listByPrefix(prefix), search, ({ key, value }) => [key, value])];
      return {
        entries: found,
        nextCursor: null,
        count: found.length,
        usedBytes: 150 * entries.size,
        quotaBytes: 4_194_304,
      };
    },
    put: async ({ key, value, ifVersion }, { actor }) => {
      requireVersion(key, ifVersion);
      return set(key, value, actor.name);
    },
    remove: async ({ key, ifVersion }) => {
      requireVersion(key, ifVersion);
      entries.delete(key);
      return { key };
    },
    watch: async function* ({ key, prefix }) {
      yield { id: String(version), message: { kind: 'reset', entries: listByPrefix(key ?? prefix) } };
    },
  };
};

const GIB = 1024 ** 3;
const LOG_LINES = [
  { level: 'info', msg: 'etcd is running', component: 'supervisor', etcdPid: 812, restarts: 0 },
  { level: 'info', msg: 'released the jobs of a worker whose lease expired', component: 'jobs', jobs: 11 },
  {
    level: 'warn',
    msg: 'failed to copy a backup from another replica',
    component: 'backup',
    from: 'quorate-2',
    chain: ['the connection was reset'],
  },
  {
    level: 'error',
    msg: 'etcd exited unexpectedly; restarting',
    component: 'supervisor',
    restarts: 1,
    chain: ['etcd was terminated by SIGKILL'],
  },
];

const TYPICAL_METRICS = {
  ...{ cpuPercent: 12, memoryFreeBytes: 5 * GIB, diskFreeBytes: 31 * GIB, daemonBytes: 0.08 * GIB, writesPerSecond: 4 },
  ...{ writeP99Ms: 9, confirmedReadMs: 1.5, fsyncMs: 2, lagEntries: 1, dbSizeBytes: 0.02 * GIB },
};

/**
 * Creates a diagnostics service that reports the same host stats for every member, and an error for unreachable ones.
 */
export const fakeDiagnostics = (status: () => ClusterStatus): ApiServices['diagnostics'] => {
  const tail = createLogTail();
  for (const line of LOG_LINES)
    tail.add(JSON.stringify({ time: new Date().toISOString(), ...line }), line.level !== 'info');
  const isUnreachable = (replica: string): boolean =>
    status().members.some(({ name, phase }) => name === replica && phase === 'unreachable');
  const buildHostStats = (replica: string): HostStats => ({
    hostName: `${replica}.example.net`,
    system: 'Linux 6.12.0 x64, Node.js 22.12.0',
    uptimeSeconds: 1_200_000,
    cpu: { count: 4, busyPercent: 12, load: 0.41 },
    memory: { totalBytes: 8 * GIB, availableBytes: 5.2 * GIB },
    daemon: { cpuPercent: 2, residentBytes: 0.08 * GIB },
    etcd: { cpuPercent: 3, residentBytes: 0.05 * GIB },
    disks: [
      {
        use: 'data',
        path: '/var/lib/quorate',
        totalBytes: 40 * GIB,
        freeBytes: 31 * GIB,
        freeFiles: null,
        isReadOnly: false,
        fullInMs: null,
      },
    ],
    roundTrips: status().members.flatMap(({ name }) =>
      name === replica ? [] : [{ to: name, ms: isUnreachable(name) ? null : 0.8 }],
    ),
    clockOffsetMs: 3,
  });
  return {
    hosts: async () => ({
      hosts: status().members.map(({ name: replica }) =>
        isUnreachable(replica)
          ? { replica, vitals: null, problem: `${replica} is unreachable: connection refused` }
          : { replica, vitals: buildHostStats(replica), problem: null },
      ),
    }),
    trends: async (input) => {
      const { firstMinute, stepMinutes, count } = planGrid(input, Date.now());
      const wave = (typical: number, memberIndex: number) =>
        Array.from(
          { length: count },
          (_, step) =>
            typical * (1 + memberIndex / 4 + Math.sin(memberIndex + (firstMinute + step * stepMinutes) / 900) / 8),
        );
      const replicas = status().members.map(({ name: replica }, memberIndex) =>
        isUnreachable(replica)
          ? { replica, metrics: null, problem: `${replica} is unreachable: connection refused` }
          : {
              replica,
              metrics: Object.fromEntries(
                Object.entries(TYPICAL_METRICS).map(([id, typical]) => [id, wave(typical, memberIndex)]),
              ),
              problem: null,
            },
      );
      return { from: new Date(firstMinute * 60_000).toISOString(), stepSeconds: stepMinutes * 60, count, replicas };
    },
    log: async ({ replica, ...query }) => {
      if (isUnreachable(replica))
        throw new AppError('HOST_UNREACHABLE', {
          message: `${replica} is unreachable`,
          hint: 'Run "journalctl -u quorated" on the host of that replica.',
        });
      return readLog(query.source === 'daemon' ? tail : null, query);
    },
  };
};
