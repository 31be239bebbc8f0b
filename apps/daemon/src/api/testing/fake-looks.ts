import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Vitals } from '@quorate/core/api/diagnostics';
import type { KvEntry } from '@quorate/core/api/kv';
import { searched } from '@quorate/core/api/search';
import { AppError } from '@quorate/core/errors/app-error';
import { createLogTail } from '@quorate/kit/log-tail';
import { readLog } from '../../modules/cluster/diagnostics/read-log';
import { planGrid } from '../../modules/cluster/diagnostics/trends';
import type { ApiServices } from '../../platform/rpc/services';

const PAST = {
  'app/settings': '{\n  "theme": "plain",\n  "retries": 3\n}',
  'db/main/master': '10.0.0.5',
  'db/reports/master': '10.0.0.7',
};

/** Keys in memory. `mustConfirm` throws where there is no quorum. */
export const fakeKv = (hasPast = false, mustConfirm: () => void = () => undefined): ApiServices['kv'] => {
  const entries = new Map<string, KvEntry>();
  let version = 4_710;
  const set = (key: string, value: string, updatedBy: string) => {
    version += 1;
    entries.set(key, { key, value, version, updatedAt: new Date().toISOString(), updatedBy });
    return { key, version };
  };
  const requireVersion = (key: string, wanted: number | undefined): void => {
    const has = entries.get(key)?.version ?? 0;
    if (wanted !== undefined && wanted !== has)
      throw new AppError('STALE_EDIT', { message: `${key} has version ${has}; version ${wanted} was expected` });
  };
  const below = (prefix = '') =>
    [...entries.values()]
      .filter(({ key }) => key.startsWith(prefix))
      .sort((one, other) => (one.key < other.key ? -1 : 1));
  if (hasPast) for (const [key, value] of Object.entries(PAST)) set(key, value, 'ada');
  return {
    get: async ({ key }) =>
      entries.get(key) ?? Promise.reject(new AppError('NOT_FOUND', { message: `key ${key} does not exist` })),
    list: async ({ prefix, search, consistency }) => {
      if (consistency !== 'local') mustConfirm();
      const found = [...searched(below(prefix), search, ({ key, value }) => [key, value])];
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
      yield { id: String(version), message: { kind: 'reset', entries: below(key ?? prefix) } };
    },
  };
};

const GIB = 1024 ** 3;
const LINES = [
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

const USUAL = {
  ...{ cpuPercent: 12, memoryFreeBytes: 5 * GIB, diskFreeBytes: 31 * GIB, daemonBytes: 0.08 * GIB, writesPerSecond: 4 },
  ...{ writeP99Ms: 9, confirmedReadMs: 1.5, fsyncMs: 2, lagEntries: 1, dbSizeBytes: 0.02 * GIB },
};

/** Hosts that are all alike; one that is unreachable does not answer. */
export const fakeDiagnostics = (status: () => ClusterStatus): ApiServices['diagnostics'] => {
  const tail = createLogTail();
  for (const line of LINES)
    tail.add(JSON.stringify({ time: new Date().toISOString(), ...line }), line.level !== 'info');
  const isAway = (replica: string): boolean =>
    status().members.some(({ name, phase }) => name === replica && phase === 'unreachable');
  const vitalsOf = (replica: string): Vitals => ({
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
      name === replica ? [] : [{ to: name, ms: isAway(name) ? null : 0.8 }],
    ),
    clockOffsetMs: 3,
  });
  return {
    hosts: async () => ({
      hosts: status().members.map(({ name: replica }) =>
        isAway(replica)
          ? { replica, vitals: null, problem: `${replica} is unreachable: connection refused` }
          : { replica, vitals: vitalsOf(replica), problem: null },
      ),
    }),
    trends: async (input) => {
      const { firstMinute, stepMinutes, count } = planGrid(input, Date.now());
      const wave = (usual: number, place: number) =>
        Array.from(
          { length: count },
          (_, step) => usual * (1 + place / 4 + Math.sin(place + (firstMinute + step * stepMinutes) / 900) / 8),
        );
      const replicas = status().members.map(({ name: replica }, place) =>
        isAway(replica)
          ? { replica, metrics: null, problem: `${replica} is unreachable: connection refused` }
          : {
              replica,
              metrics: Object.fromEntries(Object.entries(USUAL).map(([id, usual]) => [id, wave(usual, place)])),
              problem: null,
            },
      );
      return { from: new Date(firstMinute * 60_000).toISOString(), stepSeconds: stepMinutes * 60, count, replicas };
    },
    log: async ({ replica, ...query }) => {
      if (isAway(replica))
        throw new AppError('HOST_UNREACHABLE', {
          message: `${replica} is unreachable`,
          hint: 'Run "journalctl -u quorated" on the host of that replica.',
        });
      return readLog(query.source === 'daemon' ? tail : null, query);
    },
  };
};
