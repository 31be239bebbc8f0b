/** Reads the state of the Ceph cluster. Each schema lists the fields that Quorate uses of a command's output. */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { BypassSchema, CEPH_POOL, type CephState, type Osd } from '@quorate/core/storage/ceph';
import { tryParseJson } from '@quorate/core/text/json';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import * as z from 'zod';
import { type Command, type CommandResult, parseOutput, requireSuccess, runCommands, sendCommands } from './commands';
import { BUCKET_PREFIX, type CephRuntime } from './local';
import { TUNING_KEY, TUNING_REVISION } from './tuning';

/** Quorate's own entries in the monitors' key-value store. Both end with the UUID of an OSD. */
export const DISK_KEY_PREFIX = 'quorate/disks/';
export const REMOVAL_KEY_PREFIX = 'quorate/removals/';
/** Ends with the number of an OSD. The value is its UUID, which Ceph forgets when it marks the OSD as destroyed. */
export const DESTROYED_KEY_PREFIX = 'quorate/destroyed/';
export const BYPASS_KEY = 'quorate/bypass';
const StoredDiskSchema = z.object({ host: z.string(), diskId: z.string(), sizeBytes: z.number() });
export type StoredDisk = z.infer<typeof StoredDiskSchema>;

const QuorumSchema = z.object({
  quorum_names: z.array(z.string()),
  monmap: z.object({ mons: z.array(z.object({ name: z.string(), addr: z.string() })) }),
});
const OsdMapSchema = z.object({
  fsid: z.string(),
  nearfull_ratio: z.number(),
  backfillfull_ratio: z.number(),
  full_ratio: z.number(),
  flags_set: z.array(z.string()).default([]),
  crush_node_flags: z.record(z.string(), z.array(z.string())),
  osds: z.array(
    z.object({
      osd: z.number(),
      uuid: z.string(),
      up: z.number(),
      in: z.number(),
      up_from: z.number(),
      public_addr: z.string(),
      state: z.array(z.string()),
    }),
  ),
  pools: z.array(
    z.object({
      pool_name: z.string(),
      size: z.number(),
      min_size: z.number(),
      flags_names: z.string(),
      pg_num_target: z.number(),
      application_metadata: z.record(z.string(), z.unknown()),
    }),
  ),
});
const DownTimesSchema = z.object({ osd_xinfo: z.array(z.object({ osd: z.number(), down_stamp: z.string() })) });
const CheckSchema = z.object({ severity: z.string(), summary: z.object({ message: z.string() }) });
const StatusSchema = z.object({
  health: z.object({ checks: z.record(z.string(), CheckSchema) }),
  mgrmap: z.object({ available: z.boolean() }),
  pgmap: z.object({
    num_pgs: z.number(),
    pgs_by_state: z.array(z.object({ state_name: z.string(), count: z.number() })),
    num_objects: z.number(),
    degraded_objects: z.number().default(0),
    misplaced_objects: z.number().default(0),
    recovering_objects_per_sec: z.number().default(0),
  }),
});
const MetadataSchema = z.array(z.object({ id: z.number(), ceph_version_short: z.string().optional() }));
const ManagersSchema = z.array(z.object({ name: z.string() }));
const OsdUsageSchema = z.object({ nodes: z.array(z.object({ id: z.number(), kb: z.number(), kb_used: z.number() })) });
const OsdLatencySchema = z.object({
  osdstats: z.object({
    osd_perf_infos: z.array(z.object({ id: z.number(), perf_stats: z.object({ commit_latency_ms: z.number() }) })),
  }),
});
const PoolUsageSchema = z.object({
  pools: z.array(z.object({ name: z.string(), stats: z.object({ stored: z.number(), bytes_used: z.number() }) })),
});

const GroupListSchema = z.object({ pg_stats: z.array(z.object({ last_change: z.string() })).default([]) });

/** A placement group passes through these states for a moment whenever one of its disks changes. */
const PEERING_STATES = ['peering', 'activating'];

const QUORUM: Command = { prefix: 'quorum_status' };
const OSD_MAP: Command = { prefix: 'osd dump' };
const KEYS: Command = { prefix: 'config-key dump', key: 'quorate/' };
const OSD_USAGE: Command = { prefix: 'osd df', toManager: true };
const OSD_LATENCY: Command = { prefix: 'osd perf', toManager: true };
const PEERING_GROUPS: Command = { prefix: 'pg ls', states: PEERING_STATES, toManager: true };

/** A monitor that is silent for longer than an election takes is given up, and the next read connects to another. */
const READ_TIMEOUT_SECONDS = 5;
/** A read waits this long for the manager, which keeps the connection for longer so that it is not replaced in each read. */
const MANAGER_WAIT_MS = 2_000;
const MANAGER_TIMEOUT_SECONDS = 15;

const toMonitors = (output: Buffer | undefined): CephState['monitors'] => {
  const { monmap, quorum_names: quorum } = parseOutput(QuorumSchema, output);
  return monmap.mons.map(({ name, addr }) => ({
    name,
    address: addr.replace(/:.*/, ''),
    isInQuorum: quorum.includes(name),
  }));
};

const toOsds = (map: z.infer<typeof OsdMapSchema>, keysOutput: Buffer | undefined) => {
  const keys = parseOutput(z.record(z.string(), z.string()), keysOutput);
  return map.osds.map(
    ({ osd, ...flags }): Omit<Osd, 'usedBytes' | 'latencyMs' | 'version'> & { isDestroyed: boolean } => {
      const isDestroyed = flags.state.includes('destroyed');
      const uuid = (isDestroyed ? keys[`${DESTROYED_KEY_PREFIX}${osd}`] : undefined) ?? flags.uuid;
      const stored = keys[`${DISK_KEY_PREFIX}${uuid}`];
      return {
        id: osd,
        uuid,
        ...(stored ? StoredDiskSchema.parse(JSON.parse(stored)) : { host: null, diskId: null, sizeBytes: 0 }),
        address: /^(?!0\.)(\d+\.\d+\.\d+\.\d+):/.exec(flags.public_addr)?.[1] ?? null,
        hasStarted: flags.up_from > 0 || isDestroyed,
        isDestroyed,
        isUp: flags.up === 1,
        isIn: flags.in === 1,
        isRemoving: `${REMOVAL_KEY_PREFIX}${uuid}` in keys,
      };
    },
  );
};

const toBypass = (keysOutput: Buffer | undefined): CephState['bypass'] => {
  const text = parseOutput(z.record(z.string(), z.string()), keysOutput)[BYPASS_KEY];
  return BypassSchema.safeParse(tryParseJson(text ?? '')).data ?? null;
};

/** Reads the monitors and the OSDs, which needs no manager. Throws the errors of `runCommands`. */
export const readMaps = async (runtime: CephRuntime) => {
  const [quorum, osdMap, keys] = await runCommands(runtime, QUORUM, OSD_MAP, KEYS);
  const map = parseOutput(OsdMapSchema, osdMap);
  const pool = map.pools.find(({ pool_name: name }) => name === CEPH_POOL);
  return {
    monitors: toMonitors(quorum),
    osds: toOsds(map, keys),
    bypass: toBypass(keys),
    placementGroups: pool?.pg_num_target ?? null,
  };
};

/**
 * Returns the time since Ceph last marked an OSD as down, or infinity if it has no such time. A clock that was set back
 * yields a positive value too. Throws the errors of `runCommands`.
 */
export const readDowntimeMs = async (runtime: CephRuntime, id: number): Promise<number> => {
  const [output] = await runCommands(runtime, OSD_MAP);
  const stamp = parseOutput(DownTimesSchema, output).osd_xinfo.find(({ osd }) => osd === id)?.down_stamp;
  const downAtMs = Date.parse(stamp ?? '');
  return Number.isNaN(downAtMs) ? Number.POSITIVE_INFINITY : Math.abs(Date.now() - downAtMs);
};

/** Throws `CONFLICT` if the monitors respond. */
export const requireNoQuorum = async (runtime: CephRuntime): Promise<void> => {
  const maps = await readMaps(runtime).catch((error: unknown) =>
    isAppError(error, 'STORAGE_UNAVAILABLE') ? null : Promise.reject(error),
  );
  if (maps !== null) throw new AppError('CONFLICT', { message: "Ceph's monitors have a quorum" });
};

/** Counts the placement groups by their states, such as `active+undersized+degraded`. */
export const summarizeData = (map: z.infer<typeof StatusSchema>['pgmap'], copies: number): CephState['data'] => {
  const count = (matches: (state: string) => boolean): number =>
    map.pgs_by_state.reduce((sum, { state_name: state, count: groups }) => sum + (matches(state) ? groups : 0), 0);
  // A stale state is the last one that an OSD reported before it failed.
  const isUnknown = (state: string): boolean => /unknown|stale/.test(state);
  const isActive = (state: string): boolean => state.split('+').includes('active');
  return {
    placementGroups: map.num_pgs,
    clean: count((state) => isActive(state) && /clean/.test(state) && !/remapped|stale|undersized/.test(state)),
    degraded: count((state) => /degraded|undersized/.test(state)),
    inactive: count((state) => !isActive(state) && !isUnknown(state)),
    unknown: count(isUnknown),
    recovering: count((state) => /recover|backfill/.test(state)),
    objectCopies: map.num_objects * copies,
    pendingCopies: map.degraded_objects + map.misplaced_objects,
    recoveredPerSecond: map.recovering_objects_per_sec,
  };
};

const MAX_PEERING_MS = 30_000;

/**
 * Returns true if all inactive placement groups have only just begun to peer. Ceph raises `PG_AVAILABILITY` for an idle
 * group at once, because it measures the time since the group last reported.
 *
 * @param peering - The output of `pg ls` for the states of peering.
 */
export const isOnlyPeering = (
  { pgs_by_state: states }: Pick<z.infer<typeof StatusSchema>['pgmap'], 'pgs_by_state'>,
  peering: z.infer<typeof GroupListSchema>,
  nowMs: number,
): boolean =>
  states.every(({ state_name: state }) =>
    state.split('+').some((part) => ['active', ...PEERING_STATES].includes(part)),
  ) && peering.pg_stats.every(({ last_change: time }) => nowMs - Date.parse(time) < MAX_PEERING_MS);

/** Sends commands that read, and returns their outputs. Throws like `runCommands`, but sooner. */
const readOutputs = async (runtime: CephRuntime, ...commands: readonly Command[]): Promise<Buffer[]> => {
  const results = await sendCommands(runtime, commands, { timeoutSeconds: READ_TIMEOUT_SECONDS });
  return commands.map((command, index) => requireSuccess(command, results[index]));
};

/** A daemon is `held` while Ceph or Quorate keeps it down on purpose, or removes it. */
export type DaemonState = 'up' | 'down' | 'held';

/**
 * Returns the states of all daemons by their names, such as `osd.2`. Each monitor's host also has a manager. Throws the
 * errors of `runCommands`.
 */
export const readDaemonStates = async (runtime: CephRuntime): Promise<Map<string, DaemonState>> => {
  const [quorum, osdMap, keys, managers] = await readOutputs(runtime, QUORUM, OSD_MAP, KEYS, {
    prefix: 'mgr metadata',
  });
  const map = parseOutput(OsdMapSchema, osdMap);
  const states = new Map<string, DaemonState>();
  const runningManagers = parseOutput(ManagersSchema, managers).map(({ name }) => name);
  for (const { name, isInQuorum } of toMonitors(quorum)) {
    states.set(`mon.${name}`, isInQuorum ? 'up' : 'down');
    states.set(`mgr.${name}`, runningManagers.includes(name) ? 'up' : 'down');
  }
  for (const [index, { id, host, isUp, isRemoving, isDestroyed }] of toOsds(map, keys).entries()) {
    const flags = [map.flags_set, map.crush_node_flags[`${BUCKET_PREFIX}${host}`], map.osds[index]?.state].flat();
    const unlessUp = isRemoving || isDestroyed || flags.includes('noup') ? 'held' : 'down';
    states.set(`osd.${id}`, isUp ? 'up' : unlessUp);
  }
  return states;
};

type Outputs = {
  readonly map: z.infer<typeof OsdMapSchema>;
  readonly status: z.infer<typeof StatusSchema>;
  readonly versions: z.infer<typeof MetadataSchema>;
  /** The results of `OSD_USAGE`, `OSD_LATENCY` and `PEERING_GROUPS`, as far as the manager has returned them. */
  readonly manager: readonly CommandResult[];
} & Readonly<Record<'quorum' | 'keys' | 'poolUsage', Buffer | undefined>>;

/** Creates the function that implements `readCeph`. Its calls must not overlap. It throws the errors of `runCommands`. */
export const createStateReader = (runtime: CephRuntime) => {
  let metadata: { readonly starts: string; readonly versions: Outputs['versions'] } | undefined;
  let managerRequest: Promise<CommandResult[]> | null = null;
  /** The version of an OSD changes only when the OSD starts. */
  const readVersions = async ({ osds }: Outputs['map']): Promise<Outputs['versions']> => {
    const starts = osds.map(({ uuid, up_from: epoch }) => `${uuid} ${epoch}`).join();
    if (metadata?.starts === starts) return metadata.versions;
    const [output] = await readOutputs(runtime, { prefix: 'osd metadata' });
    metadata = { starts, versions: parseOutput(MetadataSchema, output) };
    return metadata.versions;
  };
  /** The monitors keep serving a failed manager's last values. Only a response of the manager shows that they are current. */
  const askManager = async ({ health, mgrmap }: Outputs['status']): Promise<CommandResult[]> => {
    if (!mgrmap.available) return [];
    const commands = [OSD_USAGE, OSD_LATENCY, ...('PG_AVAILABILITY' in health.checks ? [PEERING_GROUPS] : [])];
    managerRequest ??= sendCommands(runtime, commands, { timeoutSeconds: MANAGER_TIMEOUT_SECONDS }).finally(() => {
      managerRequest = null;
    });
    return raceAbort(managerRequest, withTimeout(undefined, MANAGER_WAIT_MS)).catch(() => []);
  };
  return async (): Promise<CephState> => {
    const commands = [QUORUM, OSD_MAP, KEYS, { prefix: 'status' }, { prefix: 'df' }];
    const [quorum, osdMap, keys, statusOutput, poolUsage] = await readOutputs(runtime, ...commands);
    const map = parseOutput(OsdMapSchema, osdMap);
    const status = parseOutput(StatusSchema, statusOutput);
    const versions = await readVersions(map);
    return toState({ quorum, map, keys, status, poolUsage, versions, manager: await askManager(status) });
  };
};

const toState = ({ quorum, map, keys, status, poolUsage, versions, manager }: Outputs): CephState => {
  const [osdUsage, osdLatency, peering] = manager;
  const usage = osdUsage?.code === 0 ? parseOutput(OsdUsageSchema, osdUsage.output).nodes : null;
  const latencies = osdLatency?.code === 0 ? parseOutput(OsdLatencySchema, osdLatency.output).osdstats : null;
  const osds = toOsds(map, keys).map(({ isDestroyed: _, ...osd }) => {
    const used = osd.isUp ? usage?.find(({ id, kb }) => id === osd.id && kb > 0) : undefined;
    const latency = osd.isUp ? latencies?.osd_perf_infos.find(({ id }) => id === osd.id) : undefined;
    return {
      ...osd,
      usedBytes: used ? used.kb_used * 1_024 : null,
      latencyMs: latency?.perf_stats.commit_latency_ms ?? null,
      version: versions.find(({ id }) => id === osd.id)?.ceph_version_short ?? null,
    };
  });
  const pool = map.pools.find((entry) => entry.pool_name === CEPH_POOL && 'rbd' in entry.application_metadata);
  const stats = usage && parseOutput(PoolUsageSchema, poolUsage).pools.find(({ name }) => name === CEPH_POOL)?.stats;
  // While Ceph waits for an OSD, it overstates `stored`, and `bytes_used` still includes the copy on that OSD.
  const isWaiting = osds.some(({ isUp, isIn }) => isIn && !isUp);
  const isPeering =
    peering?.code === 0 && isOnlyPeering(status.pgmap, parseOutput(GroupListSchema, peering.output), Date.now());
  return {
    fsid: map.fsid,
    monitors: toMonitors(quorum),
    osds,
    maintenanceHosts: Object.entries(map.crush_node_flags).flatMap(([bucket, flags]) =>
      bucket.startsWith(BUCKET_PREFIX) && flags.includes('noout') ? [bucket.slice(BUCKET_PREFIX.length)] : [],
    ),
    bypass: toBypass(keys),
    isTuned: Number(parseOutput(z.record(z.string(), z.string()), keys)[TUNING_KEY]) >= TUNING_REVISION,
    pool: pool
      ? {
          copies: pool.size,
          minCopies: pool.min_size,
          isFull: pool.flags_names.split(',').includes('full'),
          storedBytes: stats ? Math.round(isWaiting ? stats.bytes_used / pool.size : stats.stored) : null,
        }
      : null,
    data: usage && summarizeData(status.pgmap, pool?.size ?? 0),
    ratios: {
      nearFull: round(map.nearfull_ratio),
      backfillFull: round(map.backfillfull_ratio),
      full: round(map.full_ratio),
    },
    checks: Object.entries(status.health.checks)
      .filter(([code]) => code !== 'PG_AVAILABILITY' || !isPeering)
      .slice(0, 128)
      .map(([code, { severity, summary }]) => ({
        code,
        isError: severity === 'HEALTH_ERR',
        message: summary.message.slice(0, 256),
      })),
  };
};

/** Ceph stores the ratios with single precision. */
const round = (ratio: number): number => Math.round(ratio * 1_000) / 1_000;
